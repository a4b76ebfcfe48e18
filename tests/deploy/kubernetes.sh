# A Kubernetes of one host: API server, controllers, scheduler, kubelet on containerd, proxy and DNS.
# It runs in network, mount and process namespaces of its own, has no route out, and pulls no image. Source common.sh first.
# shellcheck shell=bash disable=SC2154 # common.sh sets the variables.
need {kubelet,kube-proxy}="conda-forge's kubernetes-node" coredns="conda-forge's coredns" \
  containerd="Debian's containerd" /usr/lib/cni/bridge="Debian's containernetworking-plugins" catatonit="Debian's catatonit" \
  iptables="Debian's iptables" curl="Debian's curl"
# shellcheck source=tests/deploy/control-plane.sh
. tests/deploy/control-plane.sh
use_own_podman

readonly control_group=raftkv-test-${place##*.}
export CONTAINERD_NAMESPACE=k8s.io

# The kubelet writes to fixed directories, and sets parameters of the kernel that no namespace confines. It gets copies of both.
shield_the_machine() {
  local path
  for path in /run /var/lib /var/log; do
    mkdir -p "$place/host$path"
    mount --bind "$place/host$path" $path
  done
  for path in vm/{overcommit_memory,panic_on_oom} kernel/{panic,panic_on_oops,keys/root_maxkeys,keys/root_maxbytes}; do
    cat "/proc/sys/$path" >"$place/host/${path##*/}"
    mount --bind "$place/host/${path##*/}" "/proc/sys/$path"
  done
  if [ -e /sys/fs/cgroup/cgroup.controllers ]; then
    mkdir "/sys/fs/cgroup/$control_group"
  else
    for path in /sys/fs/cgroup/*/; do mkdir -p "$path$control_group"; done
  fi
  at_exit stop_kubernetes
}

# This shell is the first process of its namespace, so every other process that it sees is its own.
stop_kubernetes() {
  [ $$ -eq 1 ] || return
  local process
  for process in /proc/[0-9]*; do [ "$process" = /proc/1 ] || kill -KILL "${process##*/}"; done
  wait_until 30 find /sys/fs/cgroup -depth -type d -path "*/$control_group*" -delete
  umount --lazy /run /var/lib /var/log
}

start_containerd() {
  mkdir "$place/cni"
  jq -n '{cniVersion: "0.4.0", name: "pods", plugins: [{type: "bridge", bridge: "pods", isDefaultGateway: true, hairpinMode: true,
    ipam: {type: "host-local", subnet: "10.244.0.0/24"}}]}' >"$place/cni/pods.conflist"
  cat >"$place/containerd.toml" <<END
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:1"
restrict_oom_score_adj = true
disable_apparmor = true
cni = { bin_dir = "/usr/lib/cni", conf_dir = "$place/cni" }
END
  serve containerd --config "$place/containerd.toml"
  wait_until 60 ctr version
  ctr images import "$place/images.tar"
}

start_host() {
  cat >"$place/kubelet.yaml" <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: { anonymous: { enabled: true }, webhook: { enabled: false } }
authorization: { mode: AlwaysAllow }
cgroupRoot: /$control_group
failCgroupV1: false
failSwapOn: false
clusterDNS: [$host_address]
clusterDomain: cluster.local
resolvConf: ""
volumePluginDir: $place/plugins
evictionHard: { memory.available: 10Mi }
imageGCHighThresholdPercent: 100
END
  serve kubelet --config "$place/kubelet.yaml" --kubeconfig "$KUBECONFIG" --hostname-override host --node-ip $host_address \
    --node-labels topology.kubernetes.io/zone=zone-a
  wait_until 120 kubectl wait node/host --for condition=Ready
  serve kube-proxy --kubeconfig "$KUBECONFIG" --hostname-override host --masquerade-all --conntrack-max-per-core 0
  # Answers are kept for 30 s, as in a cluster that kubeadm has made.
  printf '. {\n kubernetes cluster.local {\n  kubeconfig %s test\n  ttl 30\n }\n cache 30\n}\n' "$KUBECONFIG" >"$place/Corefile"
  serve coredns -conf "$place/Corefile"
}

start_kubernetes() {
  ip link add pods address 02:00:00:00:00:01 type bridge
  ip address add $host_address/24 dev pods
  ip link set pods up
  ip route add 10.96.0.0/24 dev pods
  start_control_plane
  start_containerd
  start_host
  add_volumes 20
}

tar --create --dereference --directory "$(dirname "$(command -v catatonit)")" catatonit |
  podman import --quiet --change 'ENTRYPOINT ["/catatonit", "-P"]' - localhost/pause:1 >/dev/null
podman tag "$image" "localhost/raftkv:$version" localhost/raftkv:next
podman save --quiet --multi-image-archive --output "$place/images.tar" "localhost/raftkv:$version" localhost/raftkv:next localhost/pause:1
programs=$(podman image mount "$image")/opt/raftkv/bin
PATH=$programs:$PATH
shield_the_machine
