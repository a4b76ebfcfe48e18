#!/usr/bin/env bash
# Lints the workflows, and runs build/release.sh in a copy in which stand-ins replace the archives, the packages and the images.
# shellcheck source=tests/deploy/common.sh
. "$(dirname "$0")/common.sh"
need actionlint="conda-forge's actionlint" shellcheck="Debian's shellcheck" helm="conda-forge's kubernetes-helm"

readonly release=$place/build/release.sh
cp --recursive --parents build/release.sh deploy/helm node/Clients/*/*.csproj Directory.Build.props "$place"
ln -s "$(type -P true)" "$place/build/image.sh"

pins_actions() { expect_exit 1 '^0$' grep --count --invert-match -E '@[0-9a-f]{40} # v' <<<"$(grep 'uses:' .github/workflows/*)"; }

checks_the_tag() {
  printf '## %s\n\nNot released yet.\n' "$version" >"$place/CHANGELOG.md"
  expect_exit 2 'not released yet' "$release" notes "v$version"
  printf '## %s\nnew\n### More\n## 0.1\nold\n' "$version" >"$place/CHANGELOG.md"
  expect_exit 2 "the tag must be v$version" "$release" notes v0.1
  expect '^new ### More$' xargs <<<"$("$release" notes "v$version")"
}

collects_the_files() {
  expect_exit 2 'run make dist' "$release" files
  mkdir "$place/dist"
  cd "$place/dist"
  touch raftkv-{"$version",0.1}-linux-{x64,arm64}{,-symbols}.tar.gz
  touch {RaftKv.{Client,Extensions,Caching,DataProtection,DistributedLock,Testing},shardctl}."$version".nupkg
  ENGINE="echo" "$release" files
  cd release
  expect '^16$' grep --count ': OK$' <<<"$(sha256sum --check SHA256SUMS)"
  expect '^17$' wc --lines <<<"$(ls)"
  expect "^save raftkv:$version-arm64 raftkv:$version$" zcat "raftkv-$version-image-arm64.tar.gz"
  expect "^save $etcd_image-arm64$" zcat "raftkv-$version-etcd-image-arm64.tar.gz"
  expect "^appVersion: $version$" helm show chart "raftkv-$version.tgz"
}

check "the workflows pass actionlint" actionlint .github/workflows/*
check "every action is pinned to a commit" pins_actions
check "a tag must match the version and the changelog" checks_the_tag
check "a release has this version's archives, packages, images and chart, with their checksums" collects_the_files
