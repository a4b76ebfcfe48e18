#!/usr/bin/env bash
# Lints every shell script. The last line is "N passed, N failed".
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

if find . -name artifacts -prune -o -name '*.sh' -exec shellcheck --severity warning .ci/run {} +; then
  echo "1 passed, 0 failed"
else
  echo "0 passed, 1 failed"
  exit 1
fi
