#!/usr/bin/env bash
# make test-long: runs the long stages on the commit HEAD. It uses a second checkout, so the working copy may change meanwhile.
#
#   tests/long.sh [STAGE...]    all stages, or those named; a stage that has passed at this commit is skipped
#   tests/long.sh failed        the stages whose last run has failed
#
# Variables: FRESH=1 also repeats the stages that have passed; EXPLORE=n gives the stage "simulator" the nth set of new seeds, and
# LONG_SIM_SEEDS (1000) is their number. common.sh describes the output and further variables.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
# shellcheck source=common.sh
source tests/common.sh

# The idle stages run at the lowest priority beside the others. Those that wait on real nodes come first, because they leave the most over.
readonly idle_stages=(searches simulator)
readonly node_stages=(native clusters faults upgrade-test real-programs)
readonly long_stages=("${idle_stages[@]}" "${node_stages[@]}" console io-searches mutants dist-test)
readonly checkout=artifacts/long
commit=$(git rev-parse HEAD)

# Other builds leave out the style analyzers. They cannot be loaded one by one, and together they take a third of the compiler's time.
export EnforceCodeStyleInBuild=true

# Continues with the commit's own copy of this script. The checkout keeps its builds and results between runs.
enter_checkout() {
  mkdir -p artifacts
  exec 9>"$checkout.lock"
  if ! flock --nonblock 9; then
    echo "another long run is using $checkout; wait for it, or stop it"
    failed=1
    return
  fi

  [ -z "$(git status --porcelain)" ] || echo "warning: this run tests commit ${commit:0:8}, without your uncommitted changes"
  [ -e "$checkout/.git" ] || git worktree add --quiet --force --detach "$checkout"
  git -C "$checkout" checkout --quiet --force --detach "$commit"
  git -C "$checkout" clean --quiet --force -d
  echo "testing commit ${commit:0:8} in $checkout; the logs are in $checkout/$results"
  exec "$checkout/tests/long.sh" --in-checkout "$@"
}

# is_among WORD WORD...
is_among() { [[ " ${*:2} " == *" $1 "* ]]; }

is_stage() {
  is_among "$1" "${long_stages[@]}" && return
  echo "there is no stage '$1'; the stages are: ${long_stages[*]}"
  return 1
}

is_fresh() { [ "${FRESH:-0}" != 0 ]; }

compile_native() { build/build.sh release >"$results/node.path" && build/build.sh release-shardctl >"$results/shardctl.path"; }

# last_run_of STAGE: prints "VERDICT COMMIT", or nothing if the stage has not run.
last_run_of() { [ ! -e "$results/$1.stage" ] || head -n 1 "$results/$1.stage" | cut -d ' ' -f 1,2; }

failed_stages() {
  local stage
  for stage in "${long_stages[@]}"; do if [[ $(last_run_of "$stage") == failed* ]]; then echo "$stage"; fi; done
}

run_long() {
  local stage chosen=("$@") due=()
  case $* in
    '') chosen=("${long_stages[@]}") ;;
    failed) mapfile -t chosen < <(failed_stages) ;;
  esac
  for stage in "${chosen[@]}"; do is_stage "$stage" || failed=$((failed + 1)); done
  [ "$failed" -eq 0 ] || return 0

  for stage in "${chosen[@]}"; do
    if is_fresh && [ "$(last_run_of "$stage")" = "passed $commit" ]; then rm "$results/$stage.stage"; fi
    [ "$(last_run_of "$stage")" = "passed $commit" ] || due+=("$stage")
  done
  echo "stages to run: ${due[*]:-none}"
  [ "${#due[@]}" -eq 0 ] || run_stages "${due[@]}"
  [ "$failed" -eq 0 ] || return 0 # A build has failed, so the records are those of earlier runs.

  for stage in "${chosen[@]}"; do add_stage "$stage"; done
  print_stages
  print_slowest_tests "${chosen[@]}"
  echo "this run took $((SECONDS / 60)) min $((SECONDS % 60)) s"
}

run_stages() {
  local stage needs_node=false
  stall_seconds=${STALL_SECONDS:-1800} # A test of the upgrade builds an earlier release.
  check dependencies tests/deps.sh run || return 0
  install_tools long
  PATH=$PATH:$PWD/artifacts/tools/usr/bin
  check build build RaftKv.sln || return 0

  touch "$cores_are_taken"
  for stage in "$@"; do
    if is_among "$stage" "${idle_stages[@]}"; then lane run_stage "$stage"; fi
    if is_among "$stage" "${node_stages[@]}"; then needs_node=true; fi
  done
  [ "$needs_node" = false ] || check compile-native compile_native || return 0
  for stage in "$@"; do if ! is_among "$stage" "${idle_stages[@]}"; then run_stage "$stage"; fi; done
  rm "$cores_are_taken"
  wait
  lanes=()
}

# run_stage STAGE: writes STAGE.stage, with "VERDICT COMMIT PASSED FAILED NOT_RUN SECONDS" and then the stage's closing lines.
# STAGE.passed keeps the last commit at which the stage has passed.
run_stage() (
  local stage=$1 start=$SECONDS verdict=passed
  : >"$results/$stage.durations"
  "long_${stage//-/_}"
  [ "$failed" -eq 0 ] || verdict=failed
  if [ "${CI:-}" = true ] && [ "${#not_run[@]}" -gt 0 ]; then verdict=failed; fi
  printf '%s\n' "$verdict $commit $passed $failed ${#not_run[@]} $((SECONDS - start))" "${failures[@]}" "${not_run[@]}" \
    >"$results/$stage.stage"
  [ "$verdict" = failed ] || echo "$commit" >"$results/$stage.passed"
)

# add_stage STAGE: adds what run_stage has written to the totals.
add_stage() {
  local here_passed here_failed line
  {
    read -r _ _ here_passed here_failed _
    while IFS= read -r line; do
      if [[ $line == 'not run: '* ]]; then not_run+=("$line"); else failures+=("$line"); fi
    done
  } <"$results/$1.stage"
  passed=$((passed + here_passed))
  failed=$((failed + here_failed))
}

print_stages() {
  local stage verdict at counts last_pass row='%-14s %-19s %7s %7s %8s %8s  %s\n'
  # shellcheck disable=SC2059
  printf "\n$row" stage 'last run' passed failed 'not run' seconds 'last passed at'
  for stage in "${long_stages[@]}"; do
    verdict=none at='' counts='- - - -' last_pass=never
    [ ! -e "$results/$stage.stage" ] || read -r verdict at counts <"$results/$stage.stage"
    [ ! -e "$results/$stage.passed" ] || last_pass=$(<"$results/$stage.passed")
    # shellcheck disable=SC2059,SC2086
    printf "$row" "$stage" "$verdict${at:+ at ${at:0:8}}" $counts "${last_pass:0:8}"
  done
  echo
}

# print_slowest_tests STAGE...
print_slowest_tests() {
  local stage
  for stage in "$@"; do cat "$results/$stage.durations"; done | sort --numeric-sort --reverse |
    awk 'NR == 1 { print "the slowest tests:" } NR <= 10 { seconds = $1; $1 = ""; printf "%6d s%s\n", seconds, substr($0, 1, 160) }'
}

has_long_tests() { grep -rqF "Trait(\"${long_trait%=*}\", \"${long_trait#*=}\")" --include '*.cs' "tests/$1"; }

has_searches() { grep -rqF -e 'Effort.Of(' -e 'Mutations.ForAll' --include '*.cs' "tests/$1"; }

# stage_tests NAME COMMAND...: runs an xunit.v3 program, and adds "SECONDS TEST" for each of its tests to the stage's durations.
stage_tests() {
  run_tests "$@"
  add_suite "$1"
  [ ! -e "$results/$1.xml" ] || sed -nE 's/^ *<test [^>]* name="([^"]*)"[^>]* time="([0-9]+)[^>]*>.*/\2 \1/p' \
    <(sed 's/<test /\n&/g' "$results/$1.xml") >>"$results/$stage.durations"
}

# node_tests NAME SUITE FILTER...
node_tests() {
  local native=("RAFTKV_NODE=$(<"$results/node.path")" "RAFTKV_SHARDCTL=$(<"$results/shardctl.path")")
  stage_tests "$1" "${with_processes[@]}" "${native[@]}" "$(program_of "$2")" "${@:3}"
}

explicit_tests() { node_tests "$@" -explicit only -showLiveOutput; }

# What make test runs on the ordinary build: every API, TLS, OIDC, OTLP and every verb. A native program may lack what only reflection finds.
long_native() {
  local name
  for name in RaftKv.Node.Tests shardctl.Tests; do node_tests "native-$name" "$name" -trait- "$long_trait"; done
}

# The tests that make test leaves out by their trait, run as it runs the others.
long_clusters() {
  local name
  check build-DotNextKv build tests/RaftKv.Compare/DotNextKv || true # Not in the solution: only a benchmark needs it.
  check build-ClientLoad tests/RaftKv.Compare/ClientLoad/build.sh || true
  # The tests that need these would build them beside tests that measure time.
  check build-release-1.6 build/released-node.sh f068a3fc || true
  check build-release-1.5 build/released-node.sh fe0e255c || true
  check build-shardctl-1.5 build/released-node.sh fe0e255c shardctl || true
  for name in $(all_suites); do
    if ! only_computes "$name" && has_long_tests "$name"; then node_tests "clusters-$name" "$name" -trait "$long_trait"; fi
  done
}

long_console() {
  check build-programs build/build.sh programs || return 0
  record console-in-chromium "${with_processes[@]}" node/console/test.sh
  add_computed console-in-chromium
}

long_faults() {
  explicit_tests faults RaftKv.Node.Tests -class- '*.EtcdDiffTests' -class- '*.Upgrade.*' -class- '*.RealPrograms.*'
  explicit_tests faults-of-stores RaftKv.Storage.Tests
}

# The suites that only compute, with their long tests, and with all of the searches that make test cuts to a quarter.
long_searches() {
  local name filter
  for name in $(all_suites); do
    only_computes "$name" || continue
    has_searches "$name" || has_long_tests "$name" || continue
    if has_searches "$name"; then filter=(); else filter=(-trait "$long_trait"); fi
    stage_tests "searches-$name" nice -n 19 env DOTNET_gcConcurrent=0 "$(program_of "$name")" ${filter[@]+"${filter[@]}"}
  done
}

# The searches of the other suites, which look at a clock. make test cuts nothing in a suite that starts processes, so its nodes are spared.
long_io_searches() {
  local name filter
  for name in $(all_suites); do
    if only_computes "$name" || ! has_searches "$name"; then continue; fi
    if has_processes "$name"; then filter=(-class '*.Mutated*'); else filter=(-trait- "$long_trait"); fi
    stage_tests "searches-$name" "$(program_of "$name")" "${filter[@]}"
  done
}

# This is no idle stage, because a mutant's test has a time limit.
long_mutants() {
  check build-mutants tests/mutants/run.sh --build || return 0
  record mutants tests/mutants/run.sh --no-build
  add_computed mutants
}

# The simulator itself remembers the seeds that this build has run, so a stage that was stopped resumes at the next seed.
# With EXPLORE the seeds are new, and the extra themes take turns at getting five times as many.
long_simulator() {
  local seeds=${LONG_SIM_SEEDS:-1000} theme favoured='' share simulate=(nice -n 19 "$(program_of RaftKv.Simulator)" run)
  local extra_themes
  check extra-themes "$(program_of RaftKv.Simulator)" extra-themes || return 0
  mapfile -t extra_themes <"$results/extra-themes.log"
  if is_fresh; then simulate+=(--fresh); fi
  if [ -n "${EXPLORE:-}" ]; then
    simulate+=(--start $((EXPLORE * 100000 + 1)))
    favoured=${extra_themes[EXPLORE % ${#extra_themes[@]}]}
  fi
  record simulator "${simulate[@]}" --seeds "$seeds"
  add_computed simulator
  for theme in "${extra_themes[@]}"; do
    share=$(((seeds + 19) / 20))
    [ "$theme" != "$favoured" ] || share=$((5 * share))
    record "simulator-$theme" "${simulate[@]}" --seeds "$share" --theme "$theme"
    add_computed "simulator-$theme"
  done
}

long_upgrade_test() { explicit_tests upgrade-test RaftKv.Node.Tests -class '*.Upgrade.*'; }

long_real_programs() { explicit_tests real-programs RaftKv.Node.Tests -class '*.RealPrograms.*' -failSkips; }

long_dist_test() {
  check dist env DOTNET_TieredPGO=0 build/dist.sh || return 0
  record dist-test env DOTNET_TieredPGO=0 build/dist-test.sh
  add_computed dist-test
}

# Programs must not inherit the lock's descriptor, because build servers outlive the run. The shell keeps a copy that they do not get.
if [ "${1:-}" = --in-checkout ]; then run_and_close run_long "${@:2}" 9>&-; else run_and_close enter_checkout "$@"; fi
