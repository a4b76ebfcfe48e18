#!/usr/bin/env bash
# Makes what people install, in dist/:
#
#   raftkv-VERSION-linux-x64.tar.gz, -linux-arm64.tar.gz   raftkv-node, shardctl and jepsen-style as native programs, and the manual
#   raftkv-VERSION-linux-x64-symbols.tar.gz, …             their symbols, for perf and gdb; unpack them over the programs
#   RaftKv.Client.VERSION.nupkg, …                         a package for each project in node/Clients
#   RaftKv.Testing.VERSION.nupkg                           the one of them that can contain native nodes
#   shardctl.VERSION.nupkg                                 shardctl as a .NET tool
#
#   build/dist.sh [linux-x64] [linux-arm64] [packages] [testing]     all of them, or those named
#
# The part "packages" is "dotnet pack", whose RaftKv.Testing runs nodes in a container. The part "testing" replaces that package with
# one that has the node of each platform named beside it, or else the node of this machine.
#
# VERSION stands in Directory.Build.props. Either platform's archive can be made on the other.
set -euo pipefail
shopt -s inherit_errexit
cd "$(dirname "${BASH_SOURCE[0]}")/.."
export DOTNET_NOLOGO=1 DOTNET_CLI_TELEMETRY_OPTOUT=1

# property NAME [PLATFORM]: of the node's project; where packages lie is known once it has been published for the platform.
property() { dotnet msbuild node/RaftKv.Node "-getProperty:$1" "-property:ReleaseFor=${2:-}"; }

# The licences of everything that an archive contains; those of .NET as its packages have them.
notices() {
  local platform=$1 packages runtime
  packages=$(property NuGetPackageRoot "$platform")
  runtime=$(property BundledNETCoreAppPackageVersion "$platform")
  cat build/third-party-notices.txt
  printf '\n========================================\nParts of .NET and ASP.NET Core\n\n'
  cat "$packages"/microsoft.{netcore.app.runtime.nativeaot,aspnetcore.app.runtime}."$platform"/"$runtime"/THIRD-PARTY-NOTICES.TXT
}

# pack FILE OPTION...
pack() { tar --create --gzip --file "dist/$1.tar.gz" --directory artifacts/release --owner=0 --group=0 --numeric-owner --sort=name "${@:2}"; }

# publish PLATFORM PROJECT...: compiles native programs.
publish() {
  local project
  if [ "$1" = "$(property ThisPlatform)" ]; then tests/deps.sh release; else tests/deps.sh dist; fi
  for project in "${@:2}"; do dotnet publish "$project" --configuration Release --verbosity quiet --property:ReleaseFor="$1"; done
}

# The three programs lie in one folder with RocksDB's library.
archive() {
  local platform=$1 name=raftkv-$version-$1 root program published=artifacts/release/$1/publish
  root=artifacts/release/$name
  echo "making $name.tar.gz; compiling its programs takes some minutes"
  publish "$platform" node/RaftKv.Node shardctl jepsen-style/RaftKv.Harness
  rm -rf "$root"
  mkdir -p "$root/bin" "$root/lib"
  cp "$published"/{RaftKv.Node/RaftKv.Node,shardctl/shardctl,RaftKv.Harness/jepsen-style}{,.dbg} "$published/RaftKv.Node/librocksdb.so" "$root/lib"
  mv "$root/lib/RaftKv.Node" "$root/lib/raftkv-node"
  for program in raftkv-node shardctl jepsen-style; do ln -s "../lib/$program" "$root/bin/$program"; done
  cp LICENSE deploy/raftkv-{node,backup}.service "$root"
  cp --recursive --parents CHANGELOG.md docs deploy/monitoring/{alerts.yml,*.json} "$root" # Messages and alerts cite these paths.
  cp --recursive jepsen-style/plans "$root"
  cp deploy/archive-readme.txt "$root/README.txt"
  notices "$platform" >"$root/third-party-notices.txt"
  chmod --recursive u=rwX,go=rX "$root"
  pack "$name" --exclude '*.dbg' "$name"
  pack "$name-symbols" "$name"/lib/{RaftKv.Node,shardctl,jepsen-style}.dbg
}

# pack_with OPTION...: RaftKv.Testing is deleted first, because MSBuild does not notice that it has gained or lost its nodes.
pack_with() {
  rm -f "dist/RaftKv.Testing.$version.nupkg"
  dotnet pack "$@" --verbosity quiet
}

# RocksDB's library gets a name of its own, because the user's project may reference the package RocksDB too.
testing() {
  local platform native published root=$PWD/artifacts/release/bundled-nodes
  [ ${#platforms[@]} -gt 0 ] || platforms=("$(property ThisPlatform)")
  rm -rf "$root"
  for platform in "${platforms[@]}"; do
    echo "RaftKv.Testing gets the node for $platform; compiling it takes some minutes the first time"
    publish "$platform" node/RaftKv.Node
    native=$root/runtimes/$platform/native published=artifacts/release/$platform/publish/RaftKv.Node
    mkdir -p "$native"
    cp "$published/RaftKv.Node" "$native/raftkv-node"
    cp "$published/librocksdb.so" "$native/libraftkv-rocksdb.so"
  done
  cp LICENSE "$root/LICENSE.txt"
  notices "${platforms[0]}" >"$root/third-party-notices.txt"
  pack_with node/Clients/RaftKv.Testing --property:BundledNodes="$root"
}

packages() {
  local kept=artifacts/RaftKv.Testing.$version.nupkg
  echo "making the NuGet packages"
  rm -f "$kept"
  if grep -qs runtimes/linux- "dist/${kept##*/}"; then cp "dist/${kept##*/}" "$kept"; fi # A package with nodes stays until "testing".
  pack_with RaftKv.sln
  [ ! -e "$kept" ] || mv "$kept" dist
}

[ $# -gt 0 ] || set -- packages linux-x64 linux-arm64 testing
platforms=()
for part in "$@"; do [[ $part != linux-x64 && $part != linux-arm64 ]] || platforms+=("$part"); done
version=$(property Version)
mkdir -p dist
for part in "$@"; do
  [[ $part =~ ^(packages|testing|linux-x64|linux-arm64)$ ]] ||
    { echo "usage: build/dist.sh [linux-x64] [linux-arm64] [packages] [testing]" >&2; exit 2; }
done
[[ " $* " != *' packages '* ]] || packages
for part in "${platforms[@]}"; do archive "$part"; done
[[ " $* " != *' testing '* ]] || testing
ls -l dist
