#!/usr/bin/env bash
# Proves that the checks can see: every deliberate fault of Mutants.cs must be caught by the simulator.
#
#   tests/mutants/run.sh            for each, the seed known to kill (seeds.txt), in a world of the theme named there; one that does not any
#                                   more is looked for again, among SEEDS (200), and said to be stale: quick, part of make test-long
#   tests/mutants/run.sh --search [NAME...]
#                                   SEEDS=1000 seeds for each, or for those named: says in how many each is caught, and writes the first
#                                   one to seeds.txt (make mutants); needed when a change of the product shifts what seeds do
#   tests/mutants/run.sh --build    only builds the simulator with the mutants; --no-build is the quick run without that step
#
# The last line is always "N passed, N failed": a mutant that is caught has passed.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

readonly simulator=artifacts/mutants/bin/RaftKv.Simulator/release/RaftKv.Simulator
readonly seeds=tests/mutants/seeds.txt
passed=0
failed=0

names() { sed -n '/public enum Mutant/,/^}/p' tests/mutants/Mutants.cs | grep -oE '^    [A-Z][A-Za-z0-9]+,$' | tr -d ' ,' | grep -v '^None$'; }

# field NAME NUMBER: of the mutant's line in seeds.txt, "name theme seed"; a theme of - is any.
field() { awk -v name="$1" -v number="$2" '$1 == name { print $number }' "$seeds"; }

# noted NAME: sets what is noted of the mutant: theme, seed, and the theme as an option of the simulator (world) and in words (about).
noted() {
  theme=$(field "$1" 2)
  seed=$(field "$1" 3)
  world=()
  [ "${theme:--}" = - ] || world=(--theme "$theme")
  about=${world[*]:+ in worlds about $theme}
}

# settle NAME CAUGHT TEXT
settle() {
  if [ "$2" = true ]; then passed=$((passed + 1)); else failed=$((failed + 1)); fi
  printf '%-38s %s\n' "$1" "$3"
}

# first_of LOG: the lowest seed that failed, of those that pass without the mutant: others show a fault of the product.
first_of() {
  local seed
  for seed in $(grep -oE '^seed [0-9]+ FAILED' "$1" | grep -oE '[0-9]+' | sort -n); do
    "$simulator" replay --seed "$seed" --no-trace "${world[@]}" >/dev/null 2>&1 || continue
    echo "$seed"
    return
  done
}

log=$(mktemp)
found=$(mktemp)
results=$(mktemp -d)
trap 'rm -rf "$log" "$found" "$results"' EXIT
# The usual build runs the analyzers.
if [ "${1:-}" != --no-build ] && ! DOTNET_TieredPGO=0 dotnet build tests/RaftKv.Simulator --configuration Release --verbosity quiet \
  --property:Mutants=true --property:RestoreLockedMode=true --property:RunAnalyzers=false --property:GenerateDocumentationFile=false >"$log" 2>&1; then
  cat "$log"
  echo "0 passed, 1 failed"
  exit 1
fi
[ "${1:-}" != --build ] || exit 0

# by_seed NAME: the seed noted, and if that is stale, another. Prints "true TEXT" or "false TEXT".
by_seed() {
  local name=$1 theme seed world about log first=""
  noted "$name"
  if grep -qx "$name caught" "$results/together" ||
    { [ -n "$seed" ] && "$simulator" run --mutant "$name" --start "$seed" --seeds 1 --until-failure "${world[@]}" >/dev/null; }; then
    echo "true caught by seed $seed$about"
    return
  fi

  log=$(mktemp)
  echo "$name: looking for another seed" >&2
  "$simulator" run --mutant "$name" --seeds "${SEEDS:-200}" --until-failure "${world[@]}" >"$log" || true
  first=$(first_of "$log") || true
  rm -f "$log"
  echo "$([ -n "$first" ] && echo true || echo false) seed ${seed:-(none noted)} is stale$about; $([ -n "$first" ] && echo "caught by $first" || echo "not caught in ${SEEDS:-200} seeds")"
}

# One process runs all noted seeds, so the code is compiled once. A mutant that it does not catch gets a process of its own, one for each core.
run_all() {
  local name verdict
  DOTNET_TieredPGO=0 "$simulator" mutants "$seeds" | tee "$results/together" || true # Its lines show tests/run.sh progress.
  for name in $(names); do
    [ "$(jobs -r | wc -l)" -lt "$(nproc)" ] || wait -n
    by_seed "$name" >"$results/$name" &
  done
  wait
  for name in $(names); do
    verdict=$(cat "$results/$name")
    settle "$name" "${verdict%% *}" "${verdict#* }"
  done
}

# search NAME...
search() {
  local name theme seed world about totals first
  for name in "$@"; do
    noted "$name"
    totals=$("$simulator" run --mutant "$name" --seeds "${SEEDS:-1000}" "${world[@]}" | tee "$log" | tail -n 1) || true
    first=$(first_of "$log") || true
    echo "$name ${theme:--} ${first:-$seed}" >>"$found"
    settle "$name" "$([ -n "$first" ] && echo true || echo false)" "caught in $(echo "$totals" | grep -oE '[0-9]+ failed' | grep -oE '[0-9]+') of ${SEEDS:-1000} seeds$about, first: ${first:-none}"
  done
  for name in $(names); do grep "^$name " "$found" || grep "^$name " "$seeds" || true; done >"$results/seeds"
  cp "$results/seeds" "$seeds"
}

if [ "${1:-}" = --search ]; then
  shift
  # shellcheck disable=SC2046 # Each name is one word.
  [ $# -gt 0 ] || set -- $(names)
  search "$@"
else
  run_all
fi

echo "$passed passed, $failed failed"
[ "$failed" -eq 0 ]
