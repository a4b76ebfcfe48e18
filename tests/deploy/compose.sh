#!/usr/bin/env bash
# Runs deploy/compose/compose.yaml with Docker's Compose on podman. No image is pulled: the Prometheus of this machine stands in for its
# image, and Grafana is not started.
# shellcheck source=tests/deploy/common.sh
. "$(dirname "$0")/common.sh"
need docker-compose="conda-forge's docker-compose" prometheus="Debian's prometheus" curl="Debian's curl" jq="Debian's jq" \
  /usr/lib/podman/netavark="Debian's netavark" /usr/lib/podman/aardvark-dns="Debian's aardvark-dns"
isolate
use_own_podman

readonly certs=$place/certs
export DOCKER_HOST=unix://$place/podman.sock DOCKER_CONFIG=$place/docker COMPOSE_FILE=deploy/compose/compose.yaml
serve_podman "$place/podman.sock"

compose() { docker-compose --ansi never "$@" </dev/null; }
shardctl() { compose run --rm shardctl "$@"; }
ask() { curl --silent --show-error --cacert "$certs/ca.crt" "$@"; }

# copy SERVICE:FOLDER TO FILE...
copy() {
  local file
  mkdir "$2"
  for file in "${@:3}"; do
    compose cp "$1/$file" "$2"
    [ -s "$2/$file" ]
  done
}

# Without systemd, podman runs a health check only when it is asked.
all_are_healthy() {
  local node
  for node in n1 n2 n3; do wait_until 90 podman healthcheck run "raftkv-$node-1" || { compose logs --tail 15; false; }; done
}

up() {
  compose up --detach
  all_are_healthy
  wait_until 60 expect 'authentication is on' compose logs auth
}

starts() {
  up
  copy auth:/etc/raftkv/tls "$certs" ca.crt password
  expect "the password of root is $(cat "$certs/password")" compose logs auth
  wait_until 30 shardctl status
}

is_confined() {
  local pid
  pid=$(podman inspect --format '{{.State.Pid}}' raftkv-n1-1)
  expect '^Uid:(\s+10001){4}$' cat "/proc/$pid/status"
  expect '^CapBnd:\s+0+$' cat "/proc/$pid/status"
  expect '^NoNewPrivs:\s+1$' cat "/proc/$pid/status"
  expect '^\S+ / \S+ ro,' cat "/proc/$pid/mounts"
  expect '^[1-9]' podman inspect --format '{{.HostConfig.Memory}}' raftkv-n1-1
  expect '^127.0.0.1:2379$' compose port n1 2379
  expect '^etc/raftkv/tls/tls.key$' xargs <<<"$(find "/proc/$pid/root/"{certs,etc,var} -name '*.key' | cut -d / -f 5-)"
}

wants_a_credential() {
  expect '^401$' ask --output /dev/null --write-out '%{http_code}' --request PUT --data x https://localhost:2379/v1/kv/greeting
  expect '^401$' ask --output /dev/null --write-out '%{http_code}' --user root:wrong https://localhost:2389/v1/kv/greeting
  expect 'only TLS' curl --silent http://localhost:2399/v1/kv/greeting
  ask --fail --user "root:$(cat "$certs/password")" --request PUT --data hello https://n1.localhost:2379/v1/kv/greeting
}

survives_a_kill() {
  compose kill n1
  wait_until 30 expect hello shardctl get greeting
  expect revision shardctl put greeting again --timeout 30
  compose start n1
  all_are_healthy
  expect again ask --user "root:$(cat "$certs/password")" https://localhost:2379/v1/kv/greeting
}

keeps_its_data() {
  compose down
  up
  expect again ask --user "root:$(cat "$certs/password")" https://localhost:2399/v1/kv/greeting
}

replaces_a_lost_volume() {
  shardctl config set down-after=30s # In place of five minutes.
  compose rm --stop --force n2
  podman volume rm raftkv_n2
  up
  wait_until 120 shardctl status
  expect again ask --user "root:$(cat "$certs/password")" https://localhost:2389/v1/kv/greeting
}

query() { curl --silent --get --data-urlencode "query=$1" http://127.0.0.1:9090/api/v1/query | jq --raw-output '.data.result[].value[1]'; }

is_monitored() {
  local key=$place/prometheus-tls
  mkdir "$place/stand-in"
  cp "$(command -v prometheus)" "$place/stand-in"
  printf 'FROM %s\nCOPY prometheus /bin/\nENTRYPOINT ["/bin/prometheus"]\n' "$image" >"$place/stand-in/Containerfile"
  podman build --pull=never --tag "docker.io/$(compose --profile monitoring config --images | grep prom/)" "$place/stand-in"
  compose --profile monitoring up --detach prometheus
  wait_until 60 expect '^3$' query 'sum(up{job="raftkv"})' || { compose logs prometheus; false; }
  expect NodeAway curl --silent http://127.0.0.1:9090/api/v1/rules
  copy prometheus:/tls "$key" tls.crt tls.key
  expect '^403$' ask --output /dev/null --write-out '%{http_code}' --cert "$key/tls.crt" --key "$key/tls.key" https://localhost:2379/v1/kv/greeting
}

renews() {
  local before
  before=$(shown_certificate)
  compose run --rm certs cert renew /certs
  wait_until 30 shows_another_than "$before"
}
shown_certificate() { ask --output /dev/null --write-out '%{certs}' https://localhost:2379/livez | md5sum; }
shows_another_than() { [ "$(shown_certificate)" != "$1" ]; }

waits_for_authentication() {
  local waiting
  compose --profile '*' down --volumes
  compose up --wait --wait-timeout 180 &
  waiting=$!
  all_are_healthy
  wait $waiting
  expect '^exited 0$' podman inspect --format '{{.State.Status}} {{.State.ExitCode}}' raftkv-auth-1
}

check_or_stop "one command starts three healthy nodes, and prints root's password" starts
check "a node is not root, is read-only and limited, and sees no key but its own" is_confined
check "the nodes refuse plain text and clients without a credential" wants_a_credential
check "reads and writes go on when a container is killed, and it catches up" survives_a_kill
check "down and up keep the data and the password" keeps_its_data
check "a node that has lost its volume joins again" replaces_a_lost_volume
check "Prometheus has the rules and scrapes all nodes, and may read no key" is_monitored
check "the nodes show renewed certificates without a restart" renews
check "up --wait returns when authentication is on" waits_for_authentication
