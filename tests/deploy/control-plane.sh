# Kubernetes' API server, controllers and scheduler, in network, mount and process namespaces of their own. Source common.sh first, and
# give an interface the address $host_address before start_control_plane.
# shellcheck shell=bash disable=SC2154 # common.sh sets the variables.
need {kube-apiserver,kube-controller-manager,kube-scheduler}="conda-forge's kubernetes-server" kubectl="conda-forge's kubernetes-client" \
  helm="conda-forge's kubernetes-helm" etcd="Debian's etcd-server" openssl="Debian's openssl" jq="Debian's jq"
isolate --pid --fork --mount-proc --kill-child

readonly host_address=10.244.0.1 logs=$PWD/artifacts/test-results/kubernetes-$part
export KUBECONFIG=$place/kubeconfig KUBECACHEDIR=$place/cache HELM_CACHE_HOME=$place/cache
rm -rf "$logs" && mkdir -p "$logs"

serve() { "$@" >"$logs/$1.log" 2>&1 & }

field() { kubectl get "$1" --output "jsonpath={$2}"; }

start_control_plane() {
  local token
  token=$(openssl rand -hex 16)
  echo "$token,admin,admin,system:masters" >"$place/tokens"
  openssl genrsa -out "$place/accounts.key" 2048
  serve etcd --data-dir "$place/etcd" --listen-client-urls http://127.0.0.1:4001 --advertise-client-urls http://127.0.0.1:4001
  serve kube-apiserver --etcd-servers http://127.0.0.1:4001 --cert-dir "$place/api" --token-auth-file "$place/tokens" \
    --advertise-address $host_address --service-cluster-ip-range 10.96.0.0/24 --kubelet-preferred-address-types InternalIP \
    --service-account-issuer test --service-account-{,signing-}key-file="$place/accounts.key" \
    --feature-gates PodTopologyLabelsAdmission=true --disable-admission-plugins TaintNodesByCondition
  kubectl config set-cluster test --server https://$host_address:6443 --certificate-authority "$place/api/apiserver.crt"
  kubectl config set-credentials admin --token "$token"
  kubectl config set-context test --cluster test --user admin
  kubectl config use-context test
  wait_until 120 kubectl get --raw /readyz
  # Without the controller of nodes' lives, a test can add hosts that have no kubelet.
  serve kube-controller-manager --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0 --controllers '*,-node-lifecycle-controller'
  serve kube-scheduler --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0
}

# add_volumes COUNT: empty volumes that any claim may take.
add_volumes() {
  local volume
  for volume in $(seq "$1"); do
    mkdir -p "$place/volumes/$volume"
    jq -n --arg name "volume-$volume" --arg path "$place/volumes/$volume" '{apiVersion: "v1", kind: "PersistentVolume", metadata: {$name},
      spec: {capacity: {storage: "20Gi"}, accessModes: ["ReadWriteOnce"], local: {$path},
        nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: "kubernetes.io/hostname", operator: "Exists"}]}]}}}}'
  done | kubectl create --filename -
}

# enter_namespace NAME: makes a namespace with the restricted Pod Security Standard, and the current one.
enter_namespace() {
  kubectl create namespace "$1"
  kubectl label namespace "$1" pod-security.kubernetes.io/enforce=restricted
  kubectl config set-context --current --namespace "$1"
  wait_until 60 kubectl get configmap/kube-root-ca.crt serviceaccount/default
}
