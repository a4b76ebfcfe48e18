#!/usr/bin/env bash
# Starts a node with the manifest and the certificates that kubeadm writes for etcd, and Kubernetes' API server on it with its own manifest.
# The node is a container of the image that the manifest names, or the program that RAFTKV_NODE names.
# shellcheck source=tests/deploy/common.sh
. "$(dirname "$0")/common.sh"
need kubeadm="conda-forge's kubernetes-server" kube-apiserver="conda-forge's kubernetes-server" curl="Debian's curl"
isolate
image=$etcd_image
[ -n "${RAFTKV_NODE:-}" ] || use_own_podman

readonly address=192.0.2.1 manifests=/etc/kubernetes/manifests pki=/etc/kubernetes/pki
ip address add "$address/32" dev lo

# What kubeadm writes to /etc stays in this part.
mkdir "$place/etc" "$place/work"
mount --types overlay overlay --options "lowerdir=/etc,upperdir=$place/etc,workdir=$place/work" /etc
at_exit umount --lazy /etc

writes_manifests() {
  local phase
  cat >"$place/kubeadm.yml" <<END
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: { advertiseAddress: $address }
nodeRegistration: { name: master, criSocket: "unix://$place/none.sock" }
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: $(kubeadm version --output=short)
etcd: { local: { dataDir: $place/data, imageRepository: ${image%/etcd:*}, imageTag: ${image##*:} } }
END
  for phase in 'certs all' 'etcd local' 'control-plane apiserver'; do
    # shellcheck disable=SC2086 # A phase has two words.
    kubeadm init phase $phase --config "$place/kubeadm.yml"
  done
}

# start MANIFEST PROGRAM...: runs the program with the flags of the manifest.
start() {
  local flags
  mapfile -t flags < <(sed -n 's/^ *- \(--.*\)/\1/p' "$manifests/$1.yaml")
  "${@:2}" "${flags[@]}" >"$place/$1.log" 2>&1 &
  at_exit kill -KILL $!
  disown
}

# Runs the manifest's command in the manifest's image, as a kubelet would.
run_etcd_container() {
  exec podman run --pull never --network host --volume "$place/data:$place/data" --volume "$pki/etcd:$pki/etcd" \
    --entrypoint "$(sed -n '/- command:/ { n; s/^ *- //p }' "$manifests/etcd.yaml")" \
    "$(sed -n 's/^ *image: //p' "$manifests/etcd.yaml")" "$@"
}

probes_pass() {
  local path paths
  mapfile -t paths < <(sed -n '/httpGet:/,/scheme:/s/^ *path: //p' "$manifests/etcd.yaml")
  [ "${#paths[@]}" -eq 3 ]
  for path in "${paths[@]}"; do wait_until 30 curl --silent --fail "http://127.0.0.1:2381$path" || { cat "$place/etcd.log"; false; }; done
}

certificates_are_required() {
  local url=https://$address:2379/v3/kv/range ask=(curl --silent --cacert "$pki/etcd/ca.crt" --data '{"key":"YQ=="}')
  expect 'needs a client certificate' "${ask[@]}" "$url"
  expect '"revision"' "${ask[@]}" --cert "$pki/etcd/healthcheck-client.crt" --key "$pki/etcd/healthcheck-client.key" "$url"
}

api() {
  curl --silent --fail-with-body --cacert "$pki/ca.crt" --cert "$pki/front-proxy-client.crt" --key "$pki/front-proxy-client.key" \
    --header 'X-Remote-User: admin' --header 'X-Remote-Group: system:masters' --header 'Content-Type: application/json' \
    "https://$address:6443$1" "${@:2}"
}

api_server_stores() {
  wait_until 120 api /readyz || { tail "$place/kube-apiserver.log"; false; }
  wait_until 30 api /api/v1/namespaces/default/configmaps --data '{"metadata":{"name":"greeting"},"data":{"word":"hello"}}'
  expect hello api /api/v1/namespaces/default/configmaps/greeting
}

check_or_stop "kubeadm writes its certificates and manifests" writes_manifests
if [ -n "${RAFTKV_NODE:-}" ]; then start etcd "$RAFTKV_NODE" etcd; else start etcd run_etcd_container; fi
check_or_stop "the node starts with etcd's flags, and passes the probes of etcd's pod" probes_pass
check "clients need a certificate of etcd's CA" certificates_are_required
start kube-apiserver kube-apiserver
check "the API server stores an object" api_server_stores
