#!/usr/bin/env bash
# Drives the console in Chromium against real nodes, which serve the bundle that they were built with. Build them first: make console-test.
#
#   node/console/test.sh          all of tests/browser; the last line is "N passed, N failed"
#   node/console/test.sh keys     only keys.test.ts
#
# Screenshots go to artifacts/console/screenshots. RAFTKV_BIN names another folder than bin/.
source "$(dirname "${BASH_SOURCE[0]}")/tools.sh"

CHROMIUM=${CHROMIUM:-$(command -v chromium || command -v chromium-browser)} || { echo "chromium is missing: see tests/deps.sh test" >&2; exit 2; }
export CHROMIUM RAFTKV_BIN=${RAFTKV_BIN:-$PWD/../../bin} SCREENSHOTS=$tools/screenshots

compile_tests browser
mkdir -p "$SCREENSHOTS"
status=0
node --enable-source-maps --test --test-concurrency=1 --test-timeout=600000 --test-reporter=spec --test-reporter-destination=stdout \
  --test-reporter=tap --test-reporter-destination="$tools/browser/results" "$tools/browser/${1:-}"*.mjs || status=1
awk '/^# pass / { passed = $3 } /^# (fail|cancelled) / { failed += $3 } END { print passed + 0 " passed, " failed + 0 " failed" }' "$tools/browser/results"
exit "$status"
