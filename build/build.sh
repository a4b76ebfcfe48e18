#!/usr/bin/env bash
# Builds RaftKv and links its programs into bin/.
#
#   build/build.sh programs   raftkv-node and shardctl, as fast as possible: what make up starts
#   build/build.sh harness    raftkv-node and jepsen-style, likewise
#   build/build.sh compare    raftkv-compare, which make bench and make profile run
#   build/build.sh all        the whole solution, with every check of the compiler
#   build/build.sh release    the native raftkv-node of a release; prints its file. make bench measures it, and make test-long tests it
#   build/build.sh release-shardctl   the same for shardctl, which the benches of backups measure
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

readonly stamp=artifacts/programs.sources
export DOTNET_NOLOGO=1 DOTNET_CLI_TELEMETRY_OPTOUT=1

# Name, size and time of every file that the two programs are built from. Asking MSBuild whether they changed takes ten
# times as long as starting the nodes.
sources() { find node shardctl build/programs.slnf Directory.* global.json -type f -printf '%p %s %T@\n' | LC_ALL=C sort; }

link() { mkdir -p bin && ln -sfn "../artifacts/bin/$1" "bin/$2"; }

link_programs() {
  link RaftKv.Node/release/RaftKv.Node raftkv-node
  link shardctl/release/shardctl shardctl
}

# quickly PROJECT_OR_SOLUTION_FILTER NAMES
quickly() {
  local options=(--configuration Release --verbosity minimal)
  # Analyzers and documentation files take half of a first build. In a tree that was built with them they stay: leaving
  # them out would make the next full build compile everything again.
  if [ ! -e artifacts/obj/RaftKv.Raft/release/RaftKv.Raft.xml ]; then
    options+=(--property:RunAnalyzers=false --property:GenerateDocumentationFile=false)
    echo "Building $2; this first time takes a minute or two."
  fi
  # The compiler lives too briefly to win back what profiling itself costs.
  DOTNET_TieredPGO=0 dotnet build "$1" "${options[@]}"
}

programs() {
  local now
  now=$(sources)
  if [ -x bin/raftkv-node ] && [ -x bin/shardctl ] && [ "$now" = "$(cat "$stamp" 2>/dev/null)" ]; then return; fi
  quickly build/programs.slnf "raftkv-node and shardctl"
  link_programs
  echo "$now" >"$stamp"
}

harness() {
  quickly build/harness.slnf "raftkv-node and jepsen-style"
  link RaftKv.Node/release/RaftKv.Node raftkv-node
  link RaftKv.Harness/release/jepsen-style jepsen-style
}

compare() {
  quickly tests/RaftKv.Compare raftkv-compare
  link RaftKv.Compare/release/raftkv-compare raftkv-compare
}

all() {
  local now
  now=$(sources)
  dotnet build RaftKv.sln --configuration Release --verbosity quiet
  link_programs
  link RaftKv.Harness/release/jepsen-style jepsen-style
  link RaftKv.Compare/release/raftkv-compare raftkv-compare
  echo "$now" >"$stamp"
}

release() {
  local project=$1 name=${1##*/} platform
  platform=linux-$(uname -m | sed 's/x86_64/x64/; s/aarch64/arm64/')
  tests/deps.sh release >&2
  dotnet publish "$project" --configuration Release --verbosity quiet --property:ReleaseFor="$platform" >&2
  echo "$PWD/artifacts/release/$platform/publish/$name/$name"
}

case "${1:-}" in
  programs | harness | compare | all) "$1" ;;
  release) release node/RaftKv.Node ;;
  release-shardctl) release shardctl ;;
  *) echo "usage: build/build.sh programs|harness|compare|all|release|release-shardctl" >&2; exit 2 ;;
esac
