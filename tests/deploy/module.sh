#!/usr/bin/env bash
# Plans the example of docs/operating/kubernetes.md with each kind of module source. This part needs neither Kubernetes nor the image.
# shellcheck source=tests/deploy/common.sh
. "$(dirname "$0")/common.sh"
isolate
# shellcheck source=tests/deploy/tofu.sh
. tests/deploy/tofu.sh

readonly repository=$place/raftkv

mkdir "$repository"
cp --archive deploy "$repository"
git -C "$repository" init --quiet
git -C "$repository" add .
git -C "$repository" -c user.name=test -c user.email=test@example.com commit --quiet --message "Release"
git -C "$repository" tag "v$version"
git -C "$repository" archive --prefix raftkv/ --output "$place/source.tar.gz" HEAD
git clone --quiet --config core.symlinks=false "$repository" "$place/windows"

# plans_from SOURCE: the plan shows the chart's version, so the provider has loaded the chart.
plans_from() {
  rm -rf "$project"
  mkdir "$project"
  example | sed "s|config_path = .*\"|host = \"https://127.0.0.1:1\"|; s|\./raftkv/deploy/terraform|$1|" >"$project/main.tf"
  init_project
  expect "version += \"$version\"" in_project plan
}

check "the module is formatted" tofu fmt -check -diff deploy/terraform
check "it works from a relative path" plans_from ../raftkv/deploy/terraform
check "it works from an absolute path" plans_from "$repository/deploy/terraform"
check "it works from a git URL" plans_from "git::file://$repository//deploy/terraform?ref=v$version"
check "it works from an archive of the sources" plans_from "$place/source.tar.gz//raftkv/deploy/terraform"
check "it works from a clone without symbolic links, as on Windows" plans_from ../windows/deploy/terraform
