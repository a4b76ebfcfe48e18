#!/usr/bin/env bash
# Makes what people install, in dist/:
#
#   raftkv-VERSION-linux-x64.tar.gz, -linux-arm64.tar.gz   raftkv-node, shardctl and jepsen-style, with the .NET runtime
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

# publish PROJECT PLATFORM: prints the folder. What it builds goes to standard error.
publish() {
  dotnet publish "$1" --configuration Release --verbosity quiet --property:ReleaseFor="$2" >&2
  echo artifacts/release/"$2"/publish/"$(basename "$1")"/release*
}

# The licences of everything that an archive contains; those of .NET as its packages have them.
notices() {
  local platform=$1 packages runtime
  packages=$(property NuGetPackageRoot "$platform")
  runtime=$(property BundledNETCoreAppPackageVersion "$platform")
  cat build/third-party-notices.txt
  printf '\n========================================\nParts of .NET and ASP.NET Core\n\n'
  cat "$packages"/microsoft.{netcore,aspnetcore}.app.runtime."$platform"/"$runtime"/THIRD-PARTY-NOTICES.TXT
}

# The three programs lie in one folder and share one .NET runtime: that of the node, which is compiled together with it.
archive() {
  local platform=$1 name=raftkv-$version-$1 root program folder
  root=artifacts/release/$name
  echo "making $name.tar.gz; compiling it ahead of time takes some minutes"
  rm -rf "$root"
  mkdir -p "$root/bin" "$root/lib"
  for program in node/RaftKv.Node shardctl jepsen-style/RaftKv.Harness; do
    folder=$(publish "$program" "$platform")
    cp --recursive --no-clobber "$folder"/. "$root/lib"
  done
  mv "$root/lib/RaftKv.Node" "$root/lib/raftkv-node"
  for program in raftkv-node shardctl jepsen-style; do ln -s "../lib/$program" "$root/bin/$program"; done
  cp LICENSE deploy/raftkv-{node,backup}.service "$root"
  cp deploy/archive-readme.txt "$root/README.txt"
  notices "$platform" >"$root/third-party-notices.txt"
  chmod --recursive u=rwX,go=rX "$root"
  tar --create --gzip --file "dist/$name.tar.gz" --directory artifacts/release --owner=0 --group=0 --numeric-owner --sort=name "$name"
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
