#!/usr/bin/env bash
# Builds and runs the checks; make test-quick, make test and make test-long call it.
#
#   tests/run.sh                      dependencies, build, format, every test program without its long tests, simulator
#   tests/run.sh --quick              make test-quick: only the test programs that start no nodes, and the simulator
#   tests/run.sh SUITE...             builds and runs these test programs only, e.g. RaftKv.Raft.Tests
#   tests/run.sh --long [STAGE...]    make test-long: all of long_stages, or those named
#   tests/run.sh --inputs STAGE       only lists the files whose change makes that stage run again
#   tests/run.sh --stress TEST        make stress: runs a CLASS or CLASS.METHOD under CPU load, TIMES (20) times
#
# Variables: SIM_SEEDS (8) seeds for the simulator; STALL_SECONDS (600, with --long 1800) for which a program may make no progress;
# CI=true makes a test that could not run a failure; INSTALL_TOOLS=false installs nothing; FRESH=1 makes --long repeat the
# stages that have passed on the same inputs; EXPLORE=n gives the stage "simulator" the nth set of new seeds.
#
# Prints a line per stage. The closing lines name each test that failed, "failed: <test>: <message>" (its beginning), and each
# that could not run, "not run: <reason> (<test>)"; the last line is always "N passed, N failed". Exits 0 only when nothing failed.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

readonly results=artifacts/test-results
# The idle stages run at the lowest priority beside the others. Those that wait on real nodes come first, because they leave the most over.
readonly idle_stages=(searches simulator)
readonly node_stages=(native clusters faults upgrade-test real-programs)
readonly long_stages=("${idle_stages[@]}" "${node_stages[@]}" console io-searches mutants dist-test)
readonly long_trait=Stage=long
readonly cores_are_taken=$results/cores-are-taken
readonly progress_pattern=' \[(STARTING|FINISHED)\]( Time: .*)?$'
readonly totals_pattern='^[0-9]+ passed, [0-9]+ failed$'
export DOTNET_NOLOGO=1 DOTNET_CLI_TELEMETRY_OPTOUT=1

stall_seconds=${STALL_SECONDS:-600}
passed=0
failed=0
finished=false
lanes=()
not_run=()
failures=()

# From here on whatever happens, also an error in this script or Ctrl-C, ends in the closing lines.
close() {
  local status=$?
  trap - EXIT
  local lane
  for lane in ${lanes[@]+"${lanes[@]}"}; do end_tree "$lane"; done
  if [ "$finished" = false ]; then
    echo "stopped before the end (exit code $status)"
    failed=$((failed + 1))
  fi
  local line
  for line in ${failures[@]+"${failures[@]}"}; do echo "$line"; done
  for line in ${not_run[@]+"${not_run[@]}"}; do echo "$line"; done
  if [ "${CI:-}" = true ] && [ "${#not_run[@]}" -gt 0 ]; then
    echo "${#not_run[@]} not run, which counts as failed because CI=true"
    failed=$((failed + ${#not_run[@]}))
  fi
  echo "$passed passed, $failed failed"
  [ "$failed" -eq 0 ] || exit 1
  exit 0
}

# end_tree PID: ends a shell before its children, or it would begin with the next program.
end_tree() {
  local children child
  children=$(pgrep -P "$1" 2>/dev/null) || true
  kill "$1" 2>/dev/null || true
  for child in $children; do end_tree "$child"; done
}

# report NAME PASSED FAILED NOT_RUN SECONDS PROCESSOR_SECONDS
report() { printf '%-32s %6d passed %4d failed %4d not run %6d s %6d s of CPU\n' "$@"; }

# check NAME COMMAND...: a step that passes or fails as a whole. It adds nothing to the passed tests; failing adds 1 to failed.
check() {
  local name=$1 start=$SECONDS status=0
  shift
  ("$@") >"$results/$name.log" 2>&1 || status=$? # In a subshell: else a trap's closing lines would go to the log.
  settle_check "$name" "$start" "$status"
}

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

# settle_check NAME START STATUS
settle_check() {
  local name=$1 start=$2 status=$3
  if [ "$status" -eq 0 ]; then
    printf '%-32s ok %50d s\n' "$name" $((SECONDS - start))
    return 0
  fi
  failed=$((failed + 1))
  tail -n 100 "$results/$name.log"
  echo "$name FAILED (exit code $status), see $results/$name.log"
  return 1
}

# record NAME COMMAND...: runs a program for as long as it prints, and keeps its output, exit code, seconds and processor seconds. One
# that stalls is ended with its process group, so that no node started by a test is left. At a terminal it shares our group, or Ctrl-C would
# not reach it.
foreground=false
[ ! -t 1 ] || foreground=true
record() {
  local name=$1 start=$SECONDS status=0 before after
  shift
  read -ra before <"/proc/$BASHPID/stat" # Fields 16 and 17 are the user and system time of ended children, in 1/100 s.
  FOREGROUND=$foreground tests/watchdog.sh "$stall_seconds" "$results/$name.log" "$@" || status=$?
  read -ra after <"/proc/$BASHPID/stat"
  echo "$status $((SECONDS - start)) $(((after[15] + after[16] - before[15] - before[16]) / 100))" >"$results/$name.status"
}

# add_computed NAME: a program of many tests that ends with a line "N passed, N failed", which is added to the totals, and
# may print lines "not run: <reason>".
add_computed() {
  local name=$1 log="$results/$1.log" totals here_passed here_failed line here_not_run=0
  totals=$(grep -E "$totals_pattern" "$log" | tail -n 1) || totals="0 passed, 0 failed"
  here_passed=${totals%% passed*}
  here_failed=${totals#*, }
  here_failed=${here_failed%% failed}
  while IFS= read -r line; do
    not_run+=("$line")
    here_not_run=$((here_not_run + 1))
  done < <(grep '^not run: ' "$log")
  settle "$name" "$here_passed" "$here_failed" "$here_not_run"
}

# run_tests NAME COMMAND...: runs an xunit.v3 program. It prints a line when a test begins and when it ends, which is its progress.
# add_suite says what became of it.
run_tests() {
  local name=$1 xml="$results/$1.xml"
  shift
  rm -f "$xml"
  record "$name" "$@" -noColor -noLogo -noAutoReporters -reporter verbose -xml "$xml"
}

program_of() { echo "artifacts/bin/$1/release/$1"; }

# run_suite NAME [WRAPPER...]: the tests of tests/NAME that are not long.
run_suite() { run_tests "$@" "$(program_of "$1")" -trait- "$long_trait"; }

suite() {
  (run_suite "$@") # In a subshell: else a trap's closing lines would go to the log.
  add_suite "$1"
}

# add_suite NAME: counts and reasons come from its XML report, not from its output.
add_suite() {
  local name=$1 status log="$results/$1.log" xml="$results/$1.xml" summary here_failed line here_not_run=0
  read -r status _ <"$results/$name.status"
  summary=$(grep -o '<assembly [^>]*>' "$xml" 2>/dev/null | head -n 1) || summary=""
  here_failed=$(($(attribute failed "$summary") + $(attribute errors "$summary")))
  if [ -n "$summary" ]; then
    while IFS= read -r line; do
      not_run+=("$line")
      here_not_run=$((here_not_run + 1))
    done < <(skipped_tests "$xml")
    while IFS= read -r line; do failures+=("$line"); done < <(failed_tests "$xml")
  fi
  [ "$status" -eq 0 ] || while IFS= read -r line; do failures+=("$line"); done < <(unfinished_tests "$log")
  settle "$name" "$(attribute passed "$summary")" "$here_failed" "$here_not_run"
}

# attribute NAME ELEMENT: the number in an attribute of an XML element, 0 if there is none.
attribute() {
  local value
  value=$(sed -n "s/.* $1=\"\([0-9]*\)\".*/\1/p" <<<"$2")
  echo "${value:-0}"
}

# skipped_tests XML: "not run: <reason> (<test>)" for each skipped test of an xunit report.
skipped_tests() { tests_of "$1" Skip reason 'not run: \2 (\1)'; }

# failed_tests XML: "failed: <test>: <message>" for each failed one. A property's message is long; its seed and its first lines stand in front.
failed_tests() { tests_of "$1" Fail message 'failed: \1: \2' | cut -c 1-3000; }

# unfinished_tests LOG: "failed: <test>: ..." for each test that was running when its program ended.
unfinished_tests() {
  # The output of a test's child process may stand before the indented name.
  awk '{ sub(/^.*    /, "") } sub(/ \[STARTING\]$/, "") { running[$0]++ } sub(/ \[FINISHED\] Time: .*$/, "") { running[$0]-- }
    END { for (test in running) if (running[test] > 0) print "failed: " test ": it began and did not end" }' "$1"
}

# tests_of XML RESULT ELEMENT FORM: a line for each test with this result; in the form, \1 is its name and \2 what the element says.
tests_of() {
  { tr '\n' ' ' <"$1"; echo; } | sed 's/<test /\n<test /g' |
    sed -n "/^<test [^>]* result=\"$2\"/ { s/<!\[CDATA\[//; s/\]\]>//; s/^<test [^>]* name=\"\([^\"]*\)\"[^>]*>.*<$3>\(.*\)<\/$3>.*/$4/; "'s/\\\{0,1\}&quot;/"/g; s/\\"/"/g; s/&lt;/</g; s/&gt;/>/g; s/&amp;/\&/g; p }'
}

# settle NAME PASSED FAILED NOT_RUN: adds up, reports, and shows the log of what failed. A program that
# ends badly although no test of it failed, or that ran no test at all, has failed as a whole: 1.
settle() {
  local name=$1 log="$results/$1.log" here_passed=$2 here_failed=$3 here_not_run=$4 status seconds processor_seconds why=""
  read -r status seconds processor_seconds <"$results/$name.status"
  if [ "$here_failed" -eq 0 ]; then
    if [ "$status" -eq 124 ] || [ "$status" -eq 137 ]; then
      why="killed, or no progress for $stall_seconds s"
    elif [ "$status" -ne 0 ]; then
      why="exit code $status"
    elif [ $((here_passed + here_not_run)) -eq 0 ]; then
      why="no test ran"
    fi
  fi
  [ -z "$why" ] || here_failed=1
  passed=$((passed + here_passed))
  failed=$((failed + here_failed))
  report "$name" "$here_passed" "$here_failed" "$here_not_run" "$seconds" "$processor_seconds"
  [ "$here_failed" -eq 0 ] || {
    sed -E "/$progress_pattern/d" "$log" | tail -n 200
    mapfile -t -O "${#failures[@]}" failures < <(grep -oE '(logs and data are kept in|replay it with:) .*' "$log" | sort -u)
    echo "$name FAILED${why:+ ($why)}, see $log"
  }
}

# The SDK's programs live too briefly to win back what profiling themselves costs.
sdk() { DOTNET_TieredPGO=0 dotnet "$@"; }

build() { sdk build "$1" --configuration Release --verbosity quiet --property:RestoreLockedMode=true; }

# A waking thread takes the core from a program of the idle class at once, which nice does not ensure. Some sandboxes lack that class.
lowest_priority=(chrt --idle 0)
"${lowest_priority[@]}" true 2>/dev/null || lowest_priority=(nice -n 19)

# Whitespace only. The build enforces style and analyzers, and UsingOrderTests the order of usings.
format() { DOTNET_TieredPGO=0 "${lowest_priority[@]}" dotnet format whitespace . --folder --exclude artifacts --verify-no-changes; }

# with_tool PROGRAM COMMAND...: a command for record, or a line "not run" if the program is missing.
readonly with_tool=(bash -c 'command -v "$0" >/dev/null && exec "$@"; echo "not run: $0 is missing; run: sudo apt-get install $0 ($1)"')

# If something cannot be installed, the tests that need it say so.
install_tools() { [ "${INSTALL_TOOLS:-}" = false ] || tests/deps.sh "${1:-test}" || echo "going on; the tests that cannot run are named at the end"; }

compile_node() { sdk publish node/RaftKv.Node --configuration Release --verbosity quiet --property:ReleaseFor=tests; }

use_compiled_node() { export RAFTKV_NODE=$PWD/artifacts/release/tests/publish/RaftKv.Node; }

compile_native() { build/build.sh release >"$results/node.path" && build/build.sh release-shardctl >"$results/shardctl.path"; }

# For suites that start processes. Most of those live for seconds, and would spend a quarter of their CPU time on optimizing code that they
# hardly run again. So a method is optimized after 4,096 calls (the variable is hexadecimal), and without profiling.
readonly with_processes=(env DOTNET_TieredPGO=0 DOTNET_TC_CallCountThreshold=1000)

# For the other suites. They too end before profiling pays.
readonly briefly=(env DOTNET_TieredPGO=0 TEST_EFFORT=quarter)

# For suites that only compute. Nobody minds the pause of a collection there.
readonly in_idle_time=("${lowest_priority[@]}" "${briefly[@]}" DOTNET_gcConcurrent=0)

# By project, not by what lies in artifacts/: so a suite that was not built is seen, and a removed one is not run.
all_suites() {
  local project
  for project in tests/*.Tests/*.Tests.csproj; do basename "$project" .csproj; done
}

has_processes() { case $1 in RaftKv.Node.Tests | RaftKv.Harness.Tests | RaftKv.Bench.Tests | shardctl.Tests) true ;; *) false ;; esac; }

# No test of these looks at a clock, so they can do with what others leave of the cores.
only_computes() { [[ $1 =~ ^RaftKv\.(Backup|Checking|Contracts|Controller|Kv|Raft|RaftLog|Repository|Simulator)\.Tests$ ]]; }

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

# lane COMMAND...: in the background, for programs of the lowest priority. With several, a program of one thread leaves no core idle.
lane() {
  (
    foreground=false # Ctrl-C does not reach the background. When close ends the watchdog, that ends its process group.
    export PAUSE_FILE=$cores_are_taken # At the lowest priority a sound program may get no processor for minutes.
    "$@"
  ) &
  lanes+=("$!")
}

finish_lanes() {
  wait "${lanes[@]}"
  lanes=()
}

run_simulator() { record simulator "${lowest_priority[@]}" "$(program_of RaftKv.Simulator)" run --fresh --seeds "${SIM_SEEDS:-8}"; }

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

# is_among WORD WORD...
is_among() { [[ " ${*:2} " == *" $1 "* ]]; }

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

# Each row has a pattern for the beginning of a path, and then the only stages that read such files. All stages read the files that no row
# matches, apart from the suites and pages that inputs_of leaves out. LongRunTests checks the rows against the project references.
readonly readers="
  .github/|tests/deploy/|tests/RaftKv.Benchmarks/
  node/RaftKv.(Node|Net|Storage|Transport)/|node/console/dist/|shardctl/    ${node_stages[*]} console io-searches mutants dist-test
  node/Clients/RaftKv.(Caching|DataProtection|DistributedLock|Extensions)/  native clusters mutants dist-test
  node/console/(src|tests)/                                                 console
  jepsen-style/RaftKv.Harness/                                              clusters dist-test
  build/                                                                    ${node_stages[*]} console dist-test
  deploy/                                                                   clusters dist-test
  samples/                                                                  native clusters
  tests/RaftKv.Simulator/                                                   searches simulator mutants
  tests/RaftKv.TestSupport/                                                 searches ${node_stages[*]} io-searches mutants
  tests/mutants/catchers.txt                                                mutants"

# runs_suite STAGE SUITE
runs_suite() {
  case $1 in
    searches) only_computes "$2" && { has_searches "$2" || has_long_tests "$2"; } ;;
    io-searches) ! only_computes "$2" && has_searches "$2" ;;
    clusters) ! only_computes "$2" && has_long_tests "$2" ;;
    native) is_among "$2" RaftKv.Node.Tests shardctl.Tests ;;
    faults) is_among "$2" RaftKv.Node.Tests RaftKv.Storage.Tests ;;
    upgrade-test | real-programs) [ "$2" = RaftKv.Node.Tests ] ;;
    mutants) grep -qsE "^\w+ +test +$(cut -d . -f 2 <<<"$2") " tests/mutants/catchers.txt ;;
    simulator | console | dist-test) false ;;
  esac
}

suites_of() {
  local name
  for name in $(all_suites); do if runs_suite "$1" "$name"; then echo "$name"; fi; done
}

# pages_of STAGE: the file names of the pages that the stage's tests quote. DocumentExamples fails a test that opens any other page.
pages_of() {
  case $1 in
    native | clusters) suites_of "$1" | sed 's|^|tests/|' ;;
    upgrade-test) echo tests/RaftKv.Node.Tests/Upgrade ;;
    real-programs) echo tests/RaftKv.Node.Tests/RealPrograms ;;
    dist-test) echo build/dist*.sh ;;
  esac | xargs -r grep -rhoIsE '[A-Za-z0-9_.-]+\.md"' | tr '"\n' ' ' || true
}

# only_inputs STAGE: filters lines whose last tab-separated field is a path.
only_inputs() {
  local pattern stages name unread='$'
  while read -r pattern stages; do
    [ -z "$pattern" ] || is_among "$1" "$stages" || unread+="|$pattern"
  done <<<"$readers"
  for name in $(all_suites); do [ ! -d "tests/$name" ] || runs_suite "$1" "$name" || unread+="|tests/$name/"; done
  awk -F '\t' -v unread="^($unread)" -v pages=" $(pages_of "$1") " '
    { name = $NF; sub(/.*\//, "", name) }
    $NF !~ unread && ($NF !~ /^(docs\/.*|[A-Z]+|.*\/README)\.md$/ || index(pages, " " name " "))'
}

# inputs_of STAGE: the files that the stage may read, whether or not they are committed.
inputs_of() { git ls-files -z --cached --others --exclude-standard | tr '\0' '\n' | LC_ALL=C sort -u | only_inputs "$1"; }

# tools_of STAGE: the versions of the stage's tools. A program's size and time stand for its version, because some take seconds to print it.
tools_of() {
  local programs=(gcc strace etcd etcdctl openssl curl node npm python3 ip iptables mkfs.ext4) packages=(libc6 'libssl*' libfaketime)
  dotnet --version
  dotnet --list-runtimes
  case $1 in
    searches | simulator) return ;;
    clusters) programs+=(fscrypt prometheus promtool weed wine) packages+=(libwine) ;;
    console) programs+=("${CHROMIUM:-chromium}" chromium-browser) ;;
    real-programs) programs+=(kube-apiserver kube-controller-manager kubeadm patroni vault coredns traefik) packages+=('postgresql*') ;;
    dist-test) programs+=({aarch64,x86_64}-linux-gnu-gcc qemu-{aarch64,x86_64}) ;;
  esac
  echo "$EUID $(uname -r)" artifacts/etcd-clients/complete*
  PATH=$PATH:/usr/sbin type -P "${programs[@]}" | xargs -rd '\n' stat --dereference --format '%n %s %Y'
  dpkg-query --show "${packages[@]}" 'python3-etcd*'
}

# key_of STAGE: a hash of all that the stage's result depends on: its inputs, its tools and its variables. Without git no two are equal.
key_of() {
  local inputs variables='CI|SHARDS|STORE|TEST_EFFORT|MUTATIONS|RAFT_SEEDS|EXTRA_DRAWS|CATCHES|[GM]IB|MEMORY_(MIB|ROWS)|GOLDEN_REWRITE'
  variables+='|(CsCheck|ETCD_DIFF|RAFTKV|RELEASED)_\w+'
  [ "$1" != simulator ] || variables='LONG_SIM_SEEDS|EXPLORE'
  {
    set +e # A deleted file or a missing tool changes the hash by printing nothing.
    inputs=$(inputs_of "$1") && [ -n "$inputs" ] || date +%s%N
    xargs -d '\n' sha256sum -- <<<"$inputs"
    xargs -d '\n' stat --format '%a %N' -- <<<"$inputs"
    [ "$1" != dist-test ] || git ls-tree -r HEAD | only_inputs "$1" # This stage also builds a clone.
    tools_of "$1"
    env | sed -nE "/^($variables)=/p" | sort
  } 2>/dev/null | sha256sum | cut -d ' ' -f 1
}

is_stage() {
  is_among "$1" "${long_stages[@]}" && return
  echo "there is no stage '$1'; the stages are: ${long_stages[*]}"
  return 1
}

is_fresh() { [ "${FRESH:-0}" != 0 ]; }

run_long() {
  local stage due=() needs_node=false
  local -A keys
  [ $# -gt 0 ] || set -- "${long_stages[@]}"
  for stage in "$@"; do is_stage "$stage" || failed=$((failed + 1)); done
  [ "$failed" -eq 0 ] || return 0

  check dependencies tests/deps.sh run || return 0
  install_tools long # The keys include the tools.
  for stage in "$@"; do
    keys[$stage]=$(key_of "$stage")
    if ! is_fresh && grep -qs "^${keys[$stage]} " "$results/$stage.stage"; then continue; fi
    rm -f "$results/$stage.stage"
    due+=("$stage")
    if is_among "$stage" "${node_stages[@]}"; then needs_node=true; fi
  done

  if [ "${#due[@]}" -gt 0 ]; then
    echo "stages to run: ${due[*]}"
    stall_seconds=${STALL_SECONDS:-1800} # A test of the upgrade builds an earlier release.
    check build build RaftKv.sln || return 0
    touch "$cores_are_taken"
    for stage in "${due[@]}"; do if is_among "$stage" "${idle_stages[@]}"; then lane run_stage "$stage" "${keys[$stage]}"; fi; done
    [ "$needs_node" = false ] || check compile-native compile_native || return 0
    for stage in "${due[@]}"; do if ! is_among "$stage" "${idle_stages[@]}"; then run_stage "$stage" "${keys[$stage]}"; fi; done
    rm "$cores_are_taken"
    wait
    lanes=()
  fi

  echo
  for stage in "$@"; do
    if is_among "$stage" ${due[@]+"${due[@]}"}; then add_stage "$stage"; else add_stage "$stage" ", in an earlier run"; fi
  done
  echo "this run took $((SECONDS / 60)) min $((SECONDS % 60)) s"
}

# run_stage STAGE KEY: writes STAGE.stage, with "KEY PASSED FAILED SECONDS" and then the stage's closing lines. The
# key is "-" if the stage must run again: it has failed, or its inputs have changed meanwhile.
run_stage() (
  local start=$SECONDS key=$2
  export STAGE_INPUTS=$PWD/$results/$1.inputs
  inputs_of "$1" >"$STAGE_INPUTS" 2>/dev/null && [ -s "$STAGE_INPUTS" ] || unset STAGE_INPUTS
  "long_${1//-/_}"
  if [ "$failed" -gt 0 ] || [ "$key" != "$(key_of "$1")" ]; then key=-; fi
  if [ "${CI:-}" = true ] && [ "${#not_run[@]}" -gt 0 ]; then key=-; fi
  printf '%s\n' "$key $passed $failed $((SECONDS - start))" ${failures[@]+"${failures[@]}"} ${not_run[@]+"${not_run[@]}"} >"$results/$1.stage"
)

# add_stage STAGE [REMARK]: adds what run_stage has written to the totals.
add_stage() {
  local here_passed here_failed seconds line here_not_run=0
  {
    read -r _ here_passed here_failed seconds
    while IFS= read -r line; do
      if [[ $line == 'not run: '* ]]; then not_run+=("$line") && here_not_run=$((here_not_run + 1)); else failures+=("$line"); fi
    done
  } <"$results/$1.stage"
  passed=$((passed + here_passed))
  failed=$((failed + here_failed))
  printf 'stage %-26s %6d passed %4d failed %4d not run %6d s%s\n' "$1" "$here_passed" "$here_failed" "$here_not_run" "$seconds" "${2:-}"
}

has_long_tests() { grep -rqF "Trait(\"${long_trait%=*}\", \"${long_trait#*=}\")" --include '*.cs' "tests/$1"; }

has_searches() { grep -rqF -e 'Effort.Of(' -e 'Mutations.ForAll' --include '*.cs' "tests/$1"; }

# node_tests NAME SUITE FILTER...
node_tests() {
  local native=("RAFTKV_NODE=$(<"$results/node.path")" "RAFTKV_SHARDCTL=$(<"$results/shardctl.path")")
  run_tests "$1" "${with_processes[@]}" "${native[@]}" "$(program_of "$2")" "${@:3}"
  add_suite "$1"
}

explicit_tests() { node_tests "$@" -explicit only -showLiveOutput; }

# What make test runs on the ordinary build: every API, TLS, OIDC, OTLP and every verb. A native program may lack what only reflection finds.
long_native() {
  local name
  for name in $(suites_of native); do node_tests "native-$name" "$name" -trait- "$long_trait"; done
}

# The tests that make test leaves out by their trait, run as it runs the others.
long_clusters() {
  local name
  check build-DotNextKv build shardctl/Bench/DotNextKv || true # Not in the solution: only a benchmark needs it.
  check build-ClientLoad shardctl/Bench/ClientLoad/build.sh || true
  # The tests that need these would build them beside tests that measure time.
  check build-release-1.1 build/released-node.sh d19a109 || true
  check build-release-1.5 build/released-node.sh fe0e255c || true
  check build-shardctl-1.5 build/released-node.sh fe0e255c shardctl || true
  for name in $(suites_of clusters); do node_tests "clusters-$name" "$name" -trait "$long_trait"; done
}

long_console() {
  check build-programs build/build.sh programs || return 0
  record console-in-chromium "${with_processes[@]}" node/console/test.sh
  add_computed console-in-chromium
}

long_faults() {
  explicit_tests faults RaftKv.Node.Tests -class- '*.EtcdDiffTests' -class- '*.UpgradeTests' -class- '*.RealPrograms.*'
  explicit_tests faults-of-stores RaftKv.Storage.Tests
}

# The suites that only compute, with their long tests, and with all of the searches that make test cuts to a quarter.
long_searches() {
  local name filter
  for name in $(suites_of searches); do
    # The quick tests of RaftKv.Repository.Tests must stay out, because they read every file.
    if has_searches "$name"; then filter=(); else filter=(-trait "$long_trait"); fi
    run_tests "searches-$name" nice -n 19 env DOTNET_gcConcurrent=0 "$(program_of "$name")" ${filter[@]+"${filter[@]}"}
    add_suite "searches-$name"
  done
}

# The searches of the other suites, which look at a clock. make test cuts nothing in a suite that starts processes, so its nodes are spared.
long_io_searches() {
  local name filter
  for name in $(suites_of io-searches); do
    if has_processes "$name"; then filter=(-class '*.Mutated*'); else filter=(-trait- "$long_trait"); fi
    run_tests "searches-$name" "$(program_of "$name")" "${filter[@]}"
    add_suite "searches-$name"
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

long_upgrade_test() { explicit_tests upgrade-test RaftKv.Node.Tests -class '*.UpgradeTests'; }

long_real_programs() { explicit_tests real-programs RaftKv.Node.Tests -class '*.RealPrograms.*' -failSkips; }

long_dist_test() {
  check dist env DOTNET_TieredPGO=0 build/dist.sh || return 0
  record dist-test env DOTNET_TieredPGO=0 build/dist-test.sh
  add_computed dist-test
}

if [ "${1:-}" = --inputs ]; then
  is_stage "${2:-}" && inputs_of "$2"
  exit
fi

mkdir -p "$results"
trap close EXIT
trap 'exit 130' INT
trap 'exit 143' TERM
case ${1:-} in
  '') run_all ;;
  --quick) run_quick ;;
  --long) run_long "${@:2}" ;;
  --stress) run_stress "${2:-}" ;;
  *) run_some "$@" ;;
esac
finished=true
