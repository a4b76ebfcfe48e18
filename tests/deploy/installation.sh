# Prepares and inspects the chart's installation raftkv in the namespace kv. Source kubernetes.sh first.
# shellcheck shell=bash disable=SC2154 # common.sh sets the variables.
readonly certs=$place/certs domain=raftkv-nodes.kv.svc.cluster.local

show_pods() {
  kubectl get pods --output wide
  kubectl logs --selector app.kubernetes.io/name=raftkv --prefix --tail 6 --ignore-errors
  false
}
password() { kubectl get secret raftkv-root-password --output 'jsonpath={.data.password}' | base64 --decode; }
as_root() { password | kubectl exec --stdin raftkv-0 -- shardctl --user root --password-file /dev/stdin "$@"; }
members() { as_root node list -o json | jq --raw-output '[.nodes[] | select(.replicas > 0 and .health == "up") | .name[7:]] | sort | join(" ")'; }
is_healthy() { wait_until 180 as_root status || show_pods; }

create_certificates() {
  local holder
  shardctl cert init "$certs" "$(seq -s , -f raftkv-%g 0 15)=raftkv,raftkv.kv,raftkv.kv.svc,raftkv.kv.svc.cluster.local,*.$domain"
  shardctl cert user "$certs" backup prometheus
  kubectl create secret generic raftkv-node-tls --from-file "$certs/raftkv-0"
  for holder in root backup prometheus; do kubectl create secret generic raftkv-$holder-tls --from-file "$certs/$holder"; done
}

create_backup_volume() {
  head -c 32 /dev/urandom >"$place/backup.key"
  kubectl create secret generic backup-key --from-file "$place/backup.key"
  jq -n '{apiVersion: "v1", kind: "PersistentVolumeClaim", metadata: {name: "backups"},
    spec: {accessModes: ["ReadWriteOnce"], resources: {requests: {storage: "1Gi"}}}}' | kubectl create --filename -
}
