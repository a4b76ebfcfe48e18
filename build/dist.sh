#!/usr/bin/env bash
# Makes what people install, in dist/:
#
#   raftkv-VERSION-linux-x64.tar.gz, -linux-arm64.tar.gz   raftkv-node, shardctl and jepsen-style as native programs
#   raftkv-VERSION-linux-x64-symbols.tar.gz, …             their symbols, for perf and gdb; unpack them over the programs
#   RaftKv.Client.VERSION.nupkg                            the client library
#   RaftKv.Extensions.VERSION.nupkg                        the client in ASP.NET Core and other hosts
#   RaftKv.Caching.VERSION.nupkg                           an IDistributedCache on it
#   RaftKv.DistributedLock.VERSION.nupkg                   a provider for DistributedLock on it
#   shardctl.VERSION.nupkg                                 shardctl as a .NET tool
#
#   build/dist.sh [linux-x64] [linux-arm64] [packages]     all of them, or those named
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

# The three programs lie in one folder with RocksDB's library.
archive() {
  local platform=$1 name=raftkv-$version-$1 root program published=artifacts/release/$1/publish
  root=artifacts/release/$name
  echo "making $name.tar.gz; compiling its programs takes some minutes"
  if [ "$platform" = "$(property ThisPlatform)" ]; then tests/deps.sh release; else tests/deps.sh dist; fi
  rm -rf "$root"
  mkdir -p "$root/bin" "$root/lib"
  for program in node/RaftKv.Node shardctl jepsen-style/RaftKv.Harness; do
    dotnet publish "$program" --configuration Release --verbosity quiet --property:ReleaseFor="$platform"
  done
  cp "$published"/{RaftKv.Node/RaftKv.Node,shardctl/shardctl,RaftKv.Harness/jepsen-style}{,.dbg} "$published/RaftKv.Node/librocksdb.so" "$root/lib"
  mv "$root/lib/RaftKv.Node" "$root/lib/raftkv-node"
  for program in raftkv-node shardctl jepsen-style; do ln -s "../lib/$program" "$root/bin/$program"; done
  cp LICENSE deploy/raftkv-{node,backup}.service "$root"
  cp deploy/archive-readme.txt "$root/README.txt"
  notices "$platform" >"$root/third-party-notices.txt"
  chmod --recursive u=rwX,go=rX "$root"
  pack "$name" --exclude '*.dbg' "$name"
  pack "$name-symbols" "$name"/lib/{RaftKv.Node,shardctl,jepsen-style}.dbg
}

packages() {
  local library
  for library in RaftKv.{Client,Extensions,Caching,DistributedLock}; do
    echo "making $library.$version.nupkg"
    dotnet pack "node/Clients/$library" --configuration Release --verbosity quiet --property:ClientPackage=true --output dist
  done
  echo "making shardctl.$version.nupkg"
  dotnet pack shardctl --configuration Release --verbosity quiet --property:ReleaseFor=tool --output dist
}

[ $# -gt 0 ] || set -- packages linux-x64 linux-arm64
version=$(property Version)
mkdir -p dist
for part in "$@"; do
  case $part in
    packages) packages ;;
    linux-x64 | linux-arm64) archive "$part" ;;
    *) echo "usage: build/dist.sh [linux-x64] [linux-arm64] [packages]" >&2; exit 2 ;;
  esac
done
ls -l dist
