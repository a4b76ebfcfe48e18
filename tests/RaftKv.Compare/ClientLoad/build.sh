#!/usr/bin/env bash
# Builds the load program of the client benchmarks twice: with today's client, and with the client of release 1.2.
# That client is built from git once.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."
export DOTNET_NOLOGO=1 DOTNET_CLI_TELEMETRY_OPTOUT=1

readonly release=c5daea82830f749d1eeb50b66dad96e08cac7376
readonly folder=$PWD/artifacts/released/client-$release

build() { DOTNET_TieredPGO=0 dotnet build --configuration Release --verbosity quiet "$@"; }

if [ ! -e "$folder/complete" ]; then
  if ! git cat-file -e "$release" 2>/dev/null; then
    echo "this clone has no commit $release; a shallow one gets it with: git fetch --unshallow" >&2
    exit 2
  fi
  rm -rf "$folder"
  mkdir -p "$folder/source"
  git archive "$release" | tar -x -C "$folder/source"
  build "$folder/source/node/RaftKv.Client" --property:RunAnalyzers=false
  cp -a "$folder/source/artifacts/bin/RaftKv.Client/release" "$folder/bin"
  rm -rf "$folder/source"
  touch "$folder/complete"
fi

build tests/RaftKv.Compare/ClientLoad --property:RestoreLockedMode=true
build tests/RaftKv.Compare/ClientLoad --property:ReleasedClient="$folder/bin" --property:ArtifactsProjectName=ClientLoad-1.2 \
  --property:NuGetLockFilePath="$folder/ClientLoad.lock.json" --property:RunAnalyzers=false
