# What the parts that run OpenTofu share.
#
#   $project   the folder of the configuration
# shellcheck shell=bash disable=SC2154 # common.sh sets $place.
need tofu="conda-forge's opentofu and terraform-provider-helm"

readonly project=$place/project
export TF_CLI_CONFIG_FILE=/dev/null TF_CLI_ARGS=-no-color TF_INPUT=false CHECKPOINT_DISABLE=1

in_project() { tofu -chdir="$project" "$@"; }
example() { sed -n '/^```hcl/,/^```/{/^```/!p}' docs/operating/kubernetes.md; }

# No registry can be reached. conda-forge keeps the provider under the name of Terraform's registry, so it gets a mirror under OpenTofu's.
init_project() {
  local mirror
  in_project get
  mirror=$place/providers/$(grep -oPm 1 'provider\[\K[^/]+' <<<"$(in_project providers)")
  mkdir -p "$mirror"
  cp --recursive --update "$(dirname "$(command -v tofu)")"/../plugins/*/* "$mirror"
  in_project init -plugin-dir "$place/providers"
}
