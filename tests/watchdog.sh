#!/usr/bin/env bash
# Runs a program for as long as it makes progress, so that a slow machine takes longer but does not fail.
#
#   tests/watchdog.sh SECONDS LOG PROGRAM [ARGUMENT...]
#
# The program gets no input, and its output goes to LOG. When LOG has not grown for SECONDS, the program is ended with its whole process
# group, and the exit code is 124. Otherwise the exit code is the program's. The program is also ended when its caller dies.
#
# Variables: PAUSE_FILE names a file; while it exists, silence does not count. FOREGROUND=true leaves the program in the caller's process
# group, where Ctrl-C reaches it.
set -euo pipefail

readonly limit=$1 log=$2
shift 2

# watch PID CALLER SECONDS LOG
watch() {
  local pid=$1 caller=$2 seconds=$3 file=$4 size last=0 silent=0 parent
  while sleep 1 && read -r _ _ _ parent _ <"/proc/$pid/stat"; do
    size=$(stat --format %s "$file")
    if [ "$size" -ne "$last" ] || [ -e "${PAUSE_FILE:-}" ]; then silent=0; else silent=$((silent + 1)); fi
    last=$size
    if [ "$silent" -ge "$seconds" ] || [ "$parent" -ne "$caller" ]; then
      kill -ALRM "$pid" # timeout takes this for the end of its time.
      return
    fi
  done
}

: >"$log"
# A signal to the caller's process group misses the program, so the watcher needs its own session to survive it and end the program.
# Its first line says that it has that session.
read -r < <(exec setsid bash -c "$(declare -f watch)"'; echo; watch "$@"' watchdog $$ "$PPID" "$limit" "$log" </dev/null 2>/dev/null)
options=(--kill-after=30)
[ "${FOREGROUND:-}" != true ] || options+=(--foreground)
exec timeout "${options[@]}" 0 "$@" </dev/null >"$log" 2>&1
