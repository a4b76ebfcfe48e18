#!/usr/bin/env bash
# Runs the units of deploy/ under this machine's systemd, in a container that has no other unit. The programs are those of the image.
# shellcheck source=tests/deploy/common.sh
. "$(dirname "$0")/common.sh"
need /usr/lib/systemd/systemd="Debian's systemd" curl="Debian's curl" etcd="Debian's etcd-server"
isolate
use_own_podman

readonly root=$place/root units=$place/root/etc/systemd/system
inside() { podman exec --env SHARDCTL_TLS_DIR=/certs/root --env SHARDCTL_ENDPOINTS=127.0.0.1:2379 host "$@"; }
shardctl() { inside /opt/raftkv/bin/shardctl "$@"; }
property() { inside systemctl show --value --property "$2" "$1"; }

# add_to UNIT GROUP: what the unit's first lines say to add for TLS. There is no journal here.
add_to() {
  mkdir "$units/$1.service.d"
  printf '[Service]\nSupplementaryGroups=%s\nStandardOutput=append:/%s.log\n' "$2" "$1" >"$units/$1.service.d/override.conf"
}

boots() {
  local name
  mkdir -p "$units" "$root"/{usr,opt,var/lib,var/tmp,etc/raftkv}
  for name in bin sbin lib lib64; do ln -s "usr/$name" "$root/$name"; done
  cp --archive "$(podman image mount "$image")/opt/raftkv" "$root/opt"
  podman image unmount "$image"
  printf 'root:x:0:\nraftkv-tls:x:901:\nraftkv-backup-tls:x:902:\n' >"$root/etc/group"
  printf 'root:x:0:0::/:/bin/sh\netcd:x:903:903::/:/bin/sh\n' >"$root/etc/passwd"
  for name in default sysinit basic; do echo '[Unit]' >"$units/$name.target"; done
  cp deploy/*.service "$units"
  add_to raftkv-node raftkv-tls
  add_to raftkv-backup raftkv-backup-tls
  podman run --detach --name host --network host --systemd always --cap-add SYS_ADMIN,MKNOD,SYS_PTRACE --security-opt seccomp=unconfined \
    --volume /usr:/usr:ro --env SYSTEMD_UNIT_PATH=/etc/systemd/system --env SYSTEMD_GENERATOR_PATH=/nonexistent \
    --rootfs "$root" /usr/lib/systemd/systemd
  wait_until 30 inside systemctl is-system-running
  inside mount --make-rshared /run # systemd does this on a host, but not in a container. Without it no unit sees its credentials.
}

are_sound() {
  expect '^$' inside env SYSTEMD_UNIT_PATH=/etc/systemd/system systemd-analyze verify raftkv-node.service raftkv-backup.service
  systemd-analyze security --offline=true --threshold=20 deploy/raftkv-node.service deploy/raftkv-backup.service
}

install_certificate() { inside sh -c "install -D -m 640 -g $2 -t /etc/raftkv/$3 /certs/$1/*"; }

node_serves() {
  shardctl cert init /certs n1=localhost
  install_certificate n1 raftkv-tls tls
  printf 'RAFTKV_%s\n' NAME=n1 DATA_DIR=/var/lib/raftkv INITIAL_CLUSTER=n1=127.0.0.1:2380 TLS_DIR=/etc/raftkv/tls >"$root/etc/raftkv/node.env"
  inside systemctl start raftkv-node
  wait_until 30 shardctl put greeting hello || { cat "$root/raftkv-node.log"; inside systemctl status raftkv-node; false; }
  expect '^Uid:\s+6[0-9]{4}\s' inside cat "/proc/$(property raftkv-node MainPID)/status"
  expect '^Seccomp:\s+2$' inside cat "/proc/$(property raftkv-node MainPID)/status"
  expect '^\S+ / \S+ ro,' inside cat "/proc/$(property raftkv-node MainPID)/mounts"
  expect raftkv_groups curl --silent --cacert "$root/certs/ca.crt" --cert "$root/certs/root/tls.crt" --key "$root/certs/root/tls.key" https://localhost:2379/metrics
}

shows_the_new_certificate() {
  curl --silent --cacert "$root/certs/ca.crt" --write-out '%{certs}' https://localhost:2379/livez | grep -F "$(tail -n 2 "$root/certs/n1/tls.crt" | head -n 1)"
}

node_reads_a_renewal() {
  shardctl cert renew /certs
  install_certificate n1 raftkv-tls tls
  wait_until 30 shows_the_new_certificate
}

agent_saves() {
  shardctl cert user /certs backup
  shardctl auth init --grant backup=raftkv:backup
  install_certificate backup raftkv-backup-tls backup-tls
  (umask 077 && head -c 32 /dev/urandom >"$root/etc/raftkv/backup.key")
  printf 'SHARDCTL_%s\n' ENDPOINTS=127.0.0.1:2379 TLS_DIR=/etc/raftkv/backup-tls >"$root/etc/raftkv/backup.env"
  inside systemctl start raftkv-backup
  wait_until 30 shardctl backup verify /var/lib/raftkv-backup --key-file /etc/raftkv/backup.key --live ||
    { cat "$root/raftkv-backup.log"; inside systemctl status raftkv-backup; false; }
}

restarts_and_stops() {
  inside systemctl kill --signal KILL raftkv-node
  wait_until 30 expect '^1$' property raftkv-node NRestarts
  wait_until 30 expect hello shardctl get greeting
  inside systemctl stop raftkv-backup raftkv-node
  expect '^success$' property raftkv-node Result
  expect '^success$' property raftkv-backup Result
}

starts_once_its_certificate_arrives() {
  rm "$root/etc/raftkv/tls/tls.crt"
  inside systemctl start raftkv-node
  wait_until 30 grep 'tls.crt: there is no such file' "$root/raftkv-node.log"
  install_certificate n1 raftkv-tls tls
  wait_until 30 expect hello shardctl get greeting
  inside systemctl stop raftkv-node
}

# Each copy of the unit reads /etc/default/ with its own name.
etcds_unit_starts_three_nodes() {
  local i members=e1=http://127.0.0.1:2381,e2=http://127.0.0.1:2382,e3=http://127.0.0.1:2383
  mkdir -p "$root/etc/default"
  install --directory --owner 903 "$root/var/lib/etcd"
  for i in 1 2 3; do
    cp /lib/systemd/system/etcd.service "$units/etcd$i.service"
    mkdir "$units/etcd$i.service.d"
    { grep -o "'\[Service\]'.*'" docs/operating/from-etcd.md | xargs printf '%s\n'; echo StandardOutput=append:/etcd.log; } \
      >"$units/etcd$i.service.d/override.conf"
    printf 'ETCD_%s\n' "NAME=\"e$i\"" "DATA_DIR=/var/lib/etcd/e$i" "INITIAL_CLUSTER=$members" INITIAL_CLUSTER_STATE=new \
      {LISTEN,INITIAL_ADVERTISE}_PEER_URLS="http://127.0.0.1:238$i" {LISTEN,ADVERTISE}_CLIENT_URLS="http://127.0.0.1:237$i" \
      >"$root/etc/default/etcd$i"
  done
  inside systemctl daemon-reload
  inside systemctl start etcd1 etcd2 etcd3 || { cat "$root/etcd.log"; false; }
  curl --silent --fail --request PUT --data hello http://127.0.0.1:2371/v1/kv/greeting
  inside systemctl stop etcd1
  wait_until 30 expect hello curl --silent http://127.0.0.1:2373/v1/kv/greeting
}

check_or_stop "systemd starts in a container" boots
check "systemd-analyze finds no fault in the units, and an exposure of at most 2" are_sound
check_or_stop "the node serves with TLS, as a dynamic user behind a filter of system calls" node_serves
check "the node reads a renewed certificate" node_reads_a_renewal
check "the agent saves a backup" agent_saves
check "a killed node is started again, and both stop cleanly" restarts_and_stops
check "a node whose certificate arrives late is started again" starts_once_its_certificate_arrives
check "Debian's unit for etcd starts three nodes from their environment files" etcds_unit_starts_three_nodes
