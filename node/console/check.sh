#!/usr/bin/env bash
# Checks the console without a browser: format, lint, types, unit tests, and that dist/ is small and built from these sources.
# It also checks Grafana's dashboards, which need the same compiler. The last line is "N passed, N failed".
source "$(dirname "${BASH_SOURCE[0]}")/tools.sh"

readonly max_compressed_bytes=200000
passed=0 failed=0

check() {
  local output
  if output=$("${@:2}" 2>&1); then
    passed=$((passed + 1))
  else
    failed=$((failed + 1))
    printf '%s\nFAILED: %s\n' "$output" "$1"
  fi
}

unit_tests() { compile_tests unit && node --enable-source-maps --test --test-reporter=spec "$tools"/unit/*.mjs; }

is_current() { rm -rf "$tools/dist" && bundle "$tools/dist" && diff --recursive --brief "$tools/dist" dist; }

# Grafana publishes its schema as TypeScript types. In JSON, an enum is its string.
fits_grafana() {
  cat >"$tools/dashboard.ts" <<END
import type { Dashboard } from "@grafana/schema";
type Json<T> = T extends string ? \`\${T}\` : T extends object ? { [K in keyof T]: Json<T[K]> } : T;
export default $(<"$1") satisfies Json<Dashboard>;
END
  (cd "$tools" && tsc --noEmit --strict --skipLibCheck --module preserve dashboard.ts)
}

compressed_bytes() { gzip --stdout dist/* | wc --bytes; }

check "format and lint; make console formats" biome ci --error-on-warnings --colors=off .
check "types" tsc
check "unit tests" unit_tests
check "dist/ is not what the sources make; run make console" is_current
check "dist/ has $(compressed_bytes) bytes compressed, and may have $max_compressed_bytes" test "$(compressed_bytes)" -lt "$max_compressed_bytes"
for dashboard in ../../deploy/monitoring/*.json; do check "$dashboard does not fit Grafana's schema" fits_grafana "$dashboard"; done

echo "$passed passed, $failed failed"
[ "$failed" -eq 0 ]
