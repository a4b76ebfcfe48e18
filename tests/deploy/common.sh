# What the parts of tests/deploy/run.sh share. A part is an executable script that sources this file, and calls check for each promise.
#
#   $place     an empty directory, deleted at the end
#   $version   of RaftKv
#   $image     the name of the image in podman's store on this machine; $etcd_image is its variant for kubeadm
# shellcheck shell=bash disable=SC2034 # The parts use the variables.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

part=$(basename "$0" .sh)
version=$(sed -n 's:.*<Version>\(.*\)</Version>.*:\1:p' Directory.Build.props)
image=${RAFTKV_IMAGE:-raftkv:$version}
etcd_image=localhost/raftkv/etcd:3.6.0-raftkv.$version
place=$(mktemp -d)
chmod go+rx "$place"
last_steps=()

# at_exit COMMAND...: runs it when the part ends in any way. What was registered last runs first.
at_exit() { last_steps=("$(printf '%q ' "$@")" "${last_steps[@]}"); }

run_last_steps() {
  local step
  for step in "${last_steps[@]}"; do eval "$step" >/dev/null 2>&1 || true; done
  rm -rf --one-file-system "$place"
}
trap run_last_steps EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

# check PROMISE COMMAND...: prints "ok: …", or the command's output and "failed: …". The command runs in a subshell that its first error ends.
# Do not call this in a condition: bash would then ignore the errors.
check() {
  local promise=$1 began=$SECONDS
  shift
  set +e
  (
    set -eE
    trap 'echo "${BASH_SOURCE[0]}:$LINENO: exit code $?: $BASH_COMMAND" >&2' ERR
    "$@"
  ) >"$place/check.log" 2>&1
  last_status=$?
  set -e
  if [ "$last_status" -eq 0 ]; then
    echo "ok: $part: $promise ($((SECONDS - began)) s)"
  else
    tail -n 60 "$place/check.log" | sed 's/^/    /'
    echo "failed: $part: $promise"
  fi
}

# check_or_stop PROMISE COMMAND...: a check without which the rest of the part makes no sense.
check_or_stop() {
  check "$@"
  [ "$last_status" -eq 0 ] || exit 1
}

# expect PATTERN COMMAND...: the command succeeds, and prints a line that matches the extended regular expression.
expect() { expect_exit 0 "$@"; }

# expect_exit CODE PATTERN COMMAND...: the command ends with this exit code, and prints a line that matches.
expect_exit() {
  local code=$1 pattern=$2 printed status=0
  shift 2
  printed=$("$@" 2>&1) || status=$?
  if [ "$status" -eq "$code" ] && grep -qE -- "$pattern" <<<"$printed"; then return; fi
  printf '%s\nshould end with %s and print /%s/, but ended with %s and printed:\n%s\n' "$*" "$code" "$pattern" "$status" "$printed" >&2
  return 1
}

# wait_until SECONDS COMMAND...: repeats the command until it succeeds. When the time is up, it shows the command's last output and fails.
wait_until() {
  local limit=$1 began=$SECONDS printed
  shift
  until printed=$("$@" 2>&1); do
    [ $((SECONDS - began)) -lt "$limit" ] || { printf 'not true after %s s: %s\n%s\n' "$limit" "$*" "$printed" >&2; return 1; }
    sleep 0.5
  done
}

# need PROGRAM=WHERE_IT_COMES_FROM...: ends the part if a program is missing. A program is a name on PATH, or a path.
need() {
  local wanted
  [ "$(id -u)" -eq 0 ] || { echo "failed: $part: it needs root, to make namespaces"; exit 1; }
  for wanted in "$@"; do
    command -v "${wanted%%=*}" >/dev/null || { echo "failed: $part: ${wanted%%=*} is missing; install ${wanted#*=}"; exit 1; }
  done
}

need_image() {
  need podman="Debian's podman"
  podman image exists "$image" || { echo "failed: $part: podman has no image $image; run make image ENGINE=podman"; exit 1; }
}

# isolate [OPTION OF UNSHARE...]
# Starts the part anew in network and mount namespaces of its own. Its ports, bridges, iptables rules and mounts then end with it.
isolate() {
  need ip="Debian's iproute2"
  if [ "${RAFTKV_ISOLATED:-}" != "$part" ]; then
    rmdir "$place"
    RAFTKV_ISOLATED=$part exec unshare --net --mount "$@" "tests/deploy/$part.sh"
  fi
  ip link set lo up
}

nothing_uses_the_place() { ! pgrep --full "$place/"; }

# From here on podman has a store in $place with only the image in it.
use_own_podman() {
  need_image
  podman save --quiet --output "$place/image.tar" "$image"
  use_empty_podman
  podman load --quiet --input "$place/image.tar" >/dev/null
  rm "$place/image.tar"
}

# From here on podman has an empty store in $place, and needs no systemd.
use_empty_podman() {
  need podman="Debian's podman" runc="Debian's runc" pgrep="Debian's procps"
  cat >"$place/storage.conf" <<END
[storage]
driver = "overlay"
graphroot = "$place/store"
runroot = "$place/run"
END
  cat >"$place/containers.conf" <<END
[containers]
default_ulimits = ["nofile=$(ulimit -Hn):$(ulimit -Hn)", "nproc=8192:8192"]
log_driver = "k8s-file"
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
lock_type = "file"
# By default, the monitor of a docker exec stays for five minutes, and then mounts the store again.
exit_command_delay = 5
tmp_dir = "$place/podman"
[network]
network_backend = "netavark"
network_config_dir = "$place/networks"
END
  export CONTAINERS_CONF=$place/containers.conf CONTAINERS_STORAGE_CONF=$place/storage.conf
  at_exit umount --lazy "$place/store/overlay"
  # When a container ends, its monitor starts another podman to clean up. That can outlast podman rm, and it mounts the store again.
  at_exit wait_until 30 nothing_uses_the_place
  at_exit podman rm --all --force --time 0
}

# serve_podman SOCKET [WRAPPER...]: serves Docker's API, for docker and docker-compose.
serve_podman() {
  "${@:2}" podman system service --time 0 "unix://$1" >"$1.log" 2>&1 &
  at_exit kill $!
  wait_until 30 test -S "$1"
}
