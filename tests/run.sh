#!/usr/bin/env bash
# Builds and runs the checks of the working copy; make test-quick, make test and make stress call it.
#
#   tests/run.sh                      dependencies, build, format, every test program without its long tests, simulator
#   tests/run.sh --quick              make test-quick: only the test programs that start no nodes, and the simulator
#   tests/run.sh SUITE...             builds and runs these test programs only, e.g. RaftKv.Raft.Tests
#   tests/run.sh --stress TEST        make stress: runs a CLASS or CLASS.METHOD under CPU load, TIMES (20) times
#
# SIM_SEEDS (4) is the number of seeds for the simulator. common.sh describes the output and further variables.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
# shellcheck source=common.sh
source tests/common.sh

# run_check NAME COMMAND...: the same, for the background. Once it has ended, add_check says what became of it.
run_check() {
  local name=$1 start=$SECONDS status=0
  shift
  ("$@") >"$results/$name.log" 2>&1 || status=$?
  echo "$status $((SECONDS - start))" >"$results/$name.status"
}

add_check() {
  local status seconds
  read -r status seconds <"$results/$1.status"
  settle_check "$1" $((SECONDS - seconds)) "$status"
}

# run_suite NAME [WRAPPER...]: the tests of tests/NAME that are not long.
run_suite() { run_tests "$@" "$(program_of "$1")" -trait- "$long_trait"; }

suite() {
  (run_suite "$@") # In a subshell: else a trap's closing lines would go to the log.
  add_suite "$1"
}

# A waking thread takes the core from a program of the idle class at once, which nice does not ensure. Some sandboxes lack that class.
lowest_priority=(chrt --idle 0)
"${lowest_priority[@]}" true 2>/dev/null || lowest_priority=(nice -n 19)

format() { DOTNET_TieredPGO=0 "${lowest_priority[@]}" build/format.sh check; }

# with_tool PROGRAM COMMAND...: a command for record, or a line "not run" if the program is missing.
readonly with_tool=(bash -c 'command -v "$0" >/dev/null && exec "$@"; echo "not run: $0 is missing; run: tests/deps.sh test ($1)"')

compile_node() {
  sdk publish node/RaftKv.Node --configuration Release --verbosity quiet --property:ReleaseFor=tests --property:BuildProjectReferences=false
}

use_compiled_node() { export RAFTKV_NODE=$PWD/artifacts/release/tests/publish/RaftKv.Node; }

# For the other suites. They too end before profiling pays.
readonly briefly=(env DOTNET_TieredPGO=0 TEST_EFFORT=quarter)

# For programs that only compute. Nobody minds the pause of a collection there, so they collect only once per 256 MiB (in hexadecimal).
readonly in_idle_time=("${lowest_priority[@]}" "${briefly[@]}" DOTNET_gcConcurrent=0 DOTNET_GCgen0size=10000000)

run_some() {
  local name
  for name in "$@"; do
    check "build-$name" build "tests/$name" || continue
    if has_processes "$name"; then suite "$name" "${with_processes[@]}"; else suite "$name"; fi
  done
}

run_all() {
  local name installing compiling status=0
  check dependencies tests/deps.sh run || return 0
  install_tools &
  installing=$!
  lane run_check format format
  check build build RaftKv.sln || status=$?
  wait "$installing"
  if [ "$status" -ne 0 ]; then
    finish_lanes
    add_check format || true
    return 0
  fi

  touch "$cores_are_taken"
  lane run_simulator
  run_check compile-node compile_node &
  compiling=$!
  run_clocked

  # Before the suites that start nodes, because the compiler server does not run at the lowest priority.
  wait "$compiling"
  if add_check compile-node; then use_compiled_node; fi
  lane run_computing_and_linters
  for name in $(all_suites); do if has_processes "$name"; then suite "$name" "${with_processes[@]}"; fi; done
  rm "$cores_are_taken"
  finish_lanes
  add_check format || true
  for name in $(all_suites); do if only_computes "$name"; then add_suite "$name"; fi; done
  for name in scripts console simulator; do add_computed "$name"; done
}

# A solution filter lets one run of MSBuild build the quick suites and what they reference, which is neither the node nor shardctl.
build_quick() {
  local name projects='"tests/RaftKv.Simulator/RaftKv.Simulator.csproj"'
  for name in $(all_suites); do has_processes "$name" || projects+=", \"tests/$name/$name.csproj\""; done
  echo "{\"solution\": {\"path\": \"../RaftKv.sln\", \"projects\": [$projects]}}" >artifacts/quick.slnf
  build artifacts/quick.slnf
}

run_quick() {
  local name
  check dependencies tests/deps.sh run || return 0
  check build build_quick || return 0
  touch "$cores_are_taken"
  lane run_simulator
  lane run_computing
  run_clocked
  rm "$cores_are_taken"
  finish_lanes
  for name in $(all_suites); do if only_computes "$name"; then add_suite "$name"; fi; done
  add_computed simulator
}

run_simulator() { record simulator "${in_idle_time[@]}" "$(program_of RaftKv.Simulator)" run --fresh --seeds "${SIM_SEEDS:-4}"; }

# The suites that start no nodes, but use files, sockets or a clock.
run_clocked() {
  local name
  for name in $(all_suites); do if ! has_processes "$name" && ! only_computes "$name"; then suite "$name" "${briefly[@]}"; fi; done
}

run_computing() {
  local name
  for name in $(all_suites); do if only_computes "$name"; then run_suite "$name" "${in_idle_time[@]}"; fi; done
}

run_computing_and_linters() {
  run_computing
  record scripts "${lowest_priority[@]}" "${with_tool[@]}" shellcheck tests/scripts.sh
  record console "${lowest_priority[@]}" "${with_tool[@]}" npm node/console/check.sh
}

run_stress() {
  local test=$1 times=${TIMES:-20} suites name round filter=(-class "*.$1")
  [[ $test != *.* ]] || filter=(-method "*.$test")
  suites=$(grep -rlwF --include '*.cs' "class ${test%%.*}" tests/*.Tests | xargs -r grep -lwF -e "${test#*.}" |
    cut -d / -f 2 | sort -u) || true
  if [ -z "$test" ] || [ -z "$suites" ] || [[ ! $times =~ ^[1-9][0-9]*$ ]]; then
    echo "TEST must name an existing CLASS or CLASS.METHOD, and TIMES must be at least 1; they are '$test' and '$times'"
    failed=1
    return
  fi

  check build build RaftKv.sln || return 0
  for _ in $(seq $((2 * $(nproc)))); do lane burn_cpu; done
  for round in $(seq "$times"); do
    for name in $suites; do
      (run_tests "stress-$name-$round" "${with_processes[@]}" "$(program_of "$name")" "${filter[@]}" -explicit on)
      add_suite "stress-$name-$round"
    done
  done
}

burn_cpu() { while kill -0 $$; do :; done 2>/dev/null; }

case ${1:-} in
  '') run_and_close run_all ;;
  --quick) run_and_close run_quick ;;
  --stress) run_and_close run_stress "${2:-}" ;;
  *) run_and_close run_some "$@" ;;
esac
