#!/usr/bin/env bash
# Prepares a release. .github/workflows/release.yml runs this for a tag, and publishes the result.
#
#   build/release.sh notes TAG   prints the version's section of the changelog. It fails unless these sources are ready for that tag
#   build/release.sh files       fills dist/release/ with what make dist has made, the images, the chart, and SHA256SUMS
#
# ENGINE and DEBIAN_MIRROR are those of build/image.sh.
set -euo pipefail
shopt -s inherit_errexit
cd "$(dirname "${BASH_SOURCE[0]}")/.."

version=$(sed -n 's:.*<Version>\(.*\)</Version>.*:\1:p' Directory.Build.props)

fail() { echo "build/release.sh: $1" >&2; exit 2; }

notes() {
  local section
  [ "$1" = "v$version" ] || fail "the tag is $1, but Directory.Build.props has version $version: the tag must be v$version"
  section=$(awk -v heading="## $version" '/^## / { inside = ($0 == heading); next } inside' CHANGELOG.md)
  [ -n "$section" ] || fail "CHANGELOG.md has no section '## $version'"
  [[ $section != *'Not released yet'* ]] || fail "CHANGELOG.md still says that $version is not released yet"
  echo "$section"
}

files() {
  local file architecture folder=dist/release
  local made=(dist/raftkv-"$version"-linux-{x64,arm64}{,-symbols}.tar.gz dist/shardctl."$version".nupkg)
  for file in node/Clients/*/*.csproj; do made+=("dist/$(basename "$file" .csproj).$version.nupkg"); done
  export ENGINE=${ENGINE:-$(command -v podman >/dev/null && echo podman || echo docker)}
  for file in "${made[@]}"; do [ -f "$file" ] || fail "there is no $file: run make dist"; done
  command -v helm >/dev/null || fail "helm is missing"
  rm -rf $folder
  mkdir $folder
  cp "${made[@]}" $folder
  helm package deploy/helm/raftkv --destination $folder
  ARCHIVES=dist build/image.sh linux-x64 linux-arm64
  for architecture in arm64 amd64; do
    "$ENGINE" tag "raftkv:$version-$architecture" "raftkv:$version" # Compose and the manual use this name.
    "$ENGINE" save "raftkv:$version-$architecture" "raftkv:$version" | gzip >"$folder/raftkv-$version-image-$architecture.tar.gz"
    "$ENGINE" save "localhost/raftkv/etcd:3.6.0-raftkv.$version-$architecture" |
      gzip >"$folder/raftkv-$version-etcd-image-$architecture.tar.gz"
  done
  (cd $folder && sha256sum -- * >../SHA256SUMS && mv ../SHA256SUMS .)
  ls -l $folder
}

case "${1:-} $#" in
  'notes 2' | 'files 1') "$@" ;;
  *) fail "usage: build/release.sh notes TAG | files" ;;
esac
