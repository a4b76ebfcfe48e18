#!/usr/bin/env bash
# Runs a program for as long as it makes progress, so that a slow machine takes longer but does not fail.
#
#   tests/watchdog.sh SECONDS LOG PROGRAM [ARGUMENT...]
#
# The program gets no input, and its output goes to LOG. When LOG has not grown for SECONDS, the program is ended with its whole process
# group, and the exit code is 124. Otherwise the exit code is the program's.
#
# Variables: PAUSE_FILE names a file; while it exists, silence does not count. FOREGROUND=true leaves the program in the caller's process
# group, where Ctrl-C reaches it.
set -euo pipefail

readonly limit=$1 log=$2
shift 2

watch() {
  local size last=0 silent=0
  while sleep 1 && kill -0 $$; do
    size=$(stat --format %s "$log")
    if [ "$size" -ne "$last" ] || [ -e "${PAUSE_FILE:-}" ]; then silent=0; else silent=$((silent + 1)); fi
    last=$size
    if [ "$silent" -ge "$limit" ]; then
      kill -ALRM $$ # timeout takes this for the end of its time.
      return
    fi
  done
}

: >"$log"
watch </dev/null >/dev/null 2>&1 &
options=(--kill-after=30)
[ "${FOREGROUND:-}" != true ] || options+=(--foreground)
exec timeout "${options[@]}" 0 "$@" </dev/null >"$log" 2>&1
