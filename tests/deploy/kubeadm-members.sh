#!/usr/bin/env bash
# kubeadm grows a control plane's etcd from one member to three, and then removes the first two, while the API server keeps writing.
# Each host has its own network namespace and directories. This script starts the manifests and mirrors them as pods, as a kubelet would.
# The node is that of the image, or the program that RAFTKV_NODE names. With STORE=etcd, the members are the etcd on PATH.
# shellcheck source=tests/deploy/common.sh
. "$(dirname "$0")/common.sh"
need {kubeadm,kube-apiserver}="conda-forge's kubernetes-server" kubectl="conda-forge's kubernetes-client" etcdctl="Debian's etcd-client"
# All processes of the part end with its first one.
isolate --pid --kill-child --mount-proc

if [ "${STORE:-}" = etcd ]; then
  server=(etcd)
else
  [ -n "${RAFTKV_NODE:-}" ] || use_own_podman
  server=("${RAFTKV_NODE:-$(podman image mount "$image")/opt/raftkv/bin/raftkv-node}" etcd)
fi

readonly net=192.0.2 pki=$place/host1/kubernetes/pki
export KUBECONFIG=$place/host1/kubernetes/super-admin.conf KUBECACHEDIR=$place/cache

mkdir "$place/etc" "$place/work"
mount --types overlay overlay --options "lowerdir=/etc,upperdir=$place/etc,workdir=$place/work" /etc
at_exit umount --lazy /etc
mount --types tmpfs none /run
mkdir -p /etc/kubernetes
ip link add hosts up address 02:00:00:00:00:01 type bridge
ip address add $net.254/24 dev hosts
for host in 1 2 3; do
  mkdir -p "$place/host$host"/{kubernetes/pki/etcd,lib}
  ip netns add host$host
  ip link add link$host up master hosts type veth peer name eth0 netns host$host
  printf '%s\n' 'link set lo up' 'link set eth0 up' "address add $net.$host/24 dev eth0" "route add default via $net.254" |
    ip -netns host$host -batch -
done

stop_hosts() { [ $$ -ne 1 ] || for host in 1 2 3; do ip netns pids host$host; done | xargs kill -KILL; }
at_exit stop_hosts

# become HOST COMMAND...: replaces this shell with a command that has the host's network, /etc/kubernetes and /var/lib.
become() {
  # shellcheck disable=SC2016 # The inner shell expands them.
  exec ip netns exec "host$1" sh -c 'mount --bind "$0/kubernetes" /etc/kubernetes && mount --bind "$0/lib" /var/lib && exec "$@"' \
    "$place/host$1" "${@:2}"
}

on() { (become "$@"); }

manifest_of() { echo "$place/host$1/kubernetes/manifests/$2.yaml"; }

# phases HOST VERB PHASE...
phases() {
  local phase
  # shellcheck disable=SC2086 # A phase has two words.
  for phase in "${@:3}"; do on "$1" kubeadm "$2" phase $phase --config "$place/kubeadm$1.yml"; done
}

# start HOST MANIFEST PROGRAM...
start() {
  local flags
  mapfile -t flags < <(sed -n 's/^ *- \(--.*\)/\1/p' "$(manifest_of "$1" "$2")")
  become "$1" "${@:3}" "${flags[@]}" >"$place/$2$1.log" 2>&1 &
  echo $! >"$place/$2$1.pid"
  disown
}

# kubeadm finds the members, and a host's own address, in the annotations of these pods.
register() {
  local pod
  kubectl create --filename - <<END
{ "apiVersion": "v1", "kind": "Node",
  "metadata": { "name": "host$1", "annotations": { "kubeadm.alpha.kubernetes.io/cri-socket": "unix://$place/none.sock" },
    "labels": { "node-role.kubernetes.io/control-plane": "" } } }
END
  for pod in etcd kube-apiserver; do
    sed "s/^  name: .*/&-host$1/; s/^  annotations:/&\n    kubernetes.io\/config.mirror: test/; s/^spec:/&\n  nodeName: host$1/" \
      "$(manifest_of "$1" $pod)" | kubectl create --filename -
  done
}

# has_voters HOST...: the last of these hosts lists exactly them, as started voters, and all are healthy.
has_voters() {
  local ask=(etcdctl --endpoints "https://$net.${*: -1}:2379" --cacert "$pki/etcd/ca.crt")
  ask+=(--cert "$pki/etcd/healthcheck-client.crt" --key "$pki/etcd/healthcheck-client.key")
  diff <(printf 'started host%s false\n' "$@") <("${ask[@]}" member list | awk -F ', ' '{ print $2, $3, $6 }' | sort)
  wait_until 30 "${ask[@]}" endpoint health --cluster
}

keep_writing() {
  local i
  for ((i = 0; ; i++)); do
    if kubectl create configmap "write-$i" --request-timeout 20s; then echo "configmap/write-$i" >>"$place/acknowledged"; fi
    sleep 0.2
  done
}

has_acknowledged() { [ "$(wc -l <"$place/acknowledged")" -ge "$1" ]; }

writes_go_on() { wait_until 60 has_acknowledged $(($(wc -l <"$place/acknowledged") + 5)); }

# kubeadm chooses etcd's flags by the image's tag.
initializes() {
  cat >"$place/kubeadm1.yml" <<END
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: { advertiseAddress: $net.1 }
nodeRegistration: { name: host1, criSocket: "unix://$place/none.sock" }
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: $(kubeadm version --output=short)
controlPlaneEndpoint: $net.1:6443
etcd: { local: { imageTag: "$("${server[@]}" --version | sed -n 's/^etcd Version: //p')-0" } }
apiServer: { extraArgs: [{ name: etcd-servers, value: "https://$net.1:2379,https://$net.2:2379,https://$net.3:2379" }] }
END
  phases 1 init 'certs all' 'kubeconfig all' 'etcd local' 'control-plane apiserver'
  start 1 etcd "${server[@]}"
  start 1 kube-apiserver kube-apiserver
  wait_until 120 kubectl get --raw /readyz || { tail "$place"/*1.log; false; }
  register 1
  phases 1 init 'upload-config all' bootstrap-token
  has_voters 1
}

# joins HOST VOTER...
joins() {
  local joining own=$place/host$1/kubernetes
  cp "$pki"/{ca,sa,front-proxy-ca}.* "$own/pki"
  cp "$pki"/etcd/ca.* "$own/pki/etcd"
  cat >"$place/kubeadm$1.yml" <<END
apiVersion: kubeadm.k8s.io/v1beta4
kind: JoinConfiguration
controlPlane: { localAPIEndpoint: { advertiseAddress: $net.$1 } }
discovery: { file: { kubeConfigPath: $KUBECONFIG } }
nodeRegistration: { name: host$1, criSocket: "unix://$place/none.sock" }
END
  phases "$1" join 'control-plane-prepare '{certs,kubeconfig,control-plane}
  on 1 kubeadm kubeconfig user --config "$place/kubeadm1.yml" --client-name "system:node:host$1" --org system:nodes >"$own/kubelet.conf"
  phases "$1" join etcd-join &
  joining=$!
  wait_until 120 test -s "$(manifest_of "$1" etcd)"
  start "$1" etcd "${server[@]}"
  wait $joining || { tail "$place/etcd$1.log"; false; }
  has_voters "${@:2}"
  register "$1"
  writes_go_on
}

# resets HOST VOTER...: kubeadm removes the member and wipes its directory. The member is then killed, unless it has ended by itself.
resets() {
  on "$1" kubeadm reset phase remove-etcd-member
  kill -KILL "$(<"$place/etcd$1.pid")" || true
  has_voters "${@:2}"
  wait_until 60 kubectl delete pod "etcd-host$1" --namespace kube-system --force --ignore-not-found
  writes_go_on
}

nothing_is_lost() {
  sort "$place/acknowledged" >"$place/expected"
  kubectl get configmaps --output name | sort | comm -23 "$place/expected" - | diff /dev/null -
}

check_or_stop "kubeadm starts a control plane with one member" initializes
touch "$place/acknowledged"
keep_writing >/dev/null 2>&1 &
at_exit kill $!
check_or_stop "kubeadm join adds a second member" joins 2 1 2
check_or_stop "kubeadm join adds a third member" joins 3 1 2 3
check_or_stop "kubeadm reset removes the first member" resets 1 2 3
check_or_stop "kubeadm reset removes the second member" resets 2 3
check "the API server has every object that it has acknowledged" nothing_is_lost
