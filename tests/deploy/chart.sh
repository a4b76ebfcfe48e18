#!/usr/bin/env bash
# Checks what the chart makes of its values, and where Kubernetes' scheduler puts its pods. No pod runs, so this part needs no image.
# shellcheck source=tests/deploy/common.sh
. "$(dirname "$0")/common.sh"
# shellcheck source=tests/deploy/control-plane.sh
. tests/deploy/control-plane.sh

readonly chart=deploy/helm/raftkv release_12=c5daea82
readonly values=(--set 'image.repository=raftkv,tls.source=none')
readonly s3=(--set 'backup.enabled=true,backup.s3=s3://backups/raftkv,backup.keySecret=backup-key')

render() { helm template raftkv $chart "${values[@]}" "$@"; }
install_chart() { helm install raftkv $chart "${values[@]}" "$@"; }
upgrade() { helm upgrade raftkv $chart --reuse-values --no-hooks --set holdUpgrade=true; }

# Prints the host of each node's pod, or Unschedulable.
places() {
  kubectl get pods --selector app.kubernetes.io/component=node --output json |
    jq --raw-output '[.items[] | .spec.nodeName // .status.conditions[0].reason] | sort | join(" ")'
}

# add_hosts POOL NAME...: a host's zone is the first letter of its name. Those in zone a have more memory, which attracts pods.
add_hosts() {
  local host
  for host in "${@:2}"; do
    jq -n --arg pool "$1" --arg name "$host" '{apiVersion: "v1", kind: "Node",
      status: {allocatable: {cpu: "8", memory: (if $name < "b" then "64Gi" else "8Gi" end), pods: "9"}},
      metadata: {$name, labels: {$pool, "kubernetes.io/hostname": $name, "topology.kubernetes.io/zone": $name[:1]}}}'
  done | kubectl create --filename -
}

# No kubelet confirms that a pod has stopped.
replace_pods() { kubectl delete pods --force --grace-period 0 --wait=false "$@"; }

starts() {
  ip address add $host_address/32 dev lo
  start_control_plane
  add_volumes 30
}

refuses_mistakes() {
  enter_namespace mistakes
  helm lint --strict $chart "${values[@]}" "${s3[@]}" --set backup.s3Secret=s3,tls.source=cert-manager,monitoring.enabled=true \
    --set-file monitoring.rules=deploy/monitoring/alerts.yml
  expect_exit 1 'image.repository is empty' helm install raftkv $chart
  expect_exit 1 'there is no secret raftkv-node-tls' install_chart --set tls.source=secrets
  expect_exit 1 'replicas.*3' install_chart --set replicas=2
  local plan='restorePlan="{\"nodes\":[{\"name\":\"raftkv-0\",\"diskBytes\":20401094656,\"acceptedDiskBytes\":40000000000}]}"'
  local restore=("${s3[@]}" --set backup.s3Secret=s3 --set-json "$plan")
  expect_exit 1 'storage.size is 20Gi, but the restore of raftkv-0 needs 22Gi' render "${restore[@]}"
  expect 'storage: "22Gi"' render "${restore[@]}" --set storage.size=22Gi --show-only templates/restore.yaml
  expect 'storage: "20Gi"' render "${restore[@]/40000000000/20000000000}" --show-only templates/restore.yaml
  expect_exit 1 'replicaCount' install_chart --set replicaCount=5
  expect_exit 1 'clusterId' install_chart --set-string clusterId=12ab
  expect_exit 1 'use the value holdUpgrade' install_chart --set options.hold-upgrade=true
  expect_exit 1 'give exactly one' install_chart --set backup.enabled=true
  expect_exit 1 'write 30d for a month' render "${s3[@]}" --set backup.s3Secret=s3,backup.keep=1M
  expect_exit 1 'no credentials' install_chart "${s3[@]}" --set 'backup.extraArgs={--s3-region=eu-west-1}'
  expect_exit 1 'set backup.serviceAccount.create' install_chart "${s3[@]}" --set backup.s3Secret=s3,backup.serviceAccount.annotations.a=b
  expect 'serviceAccountName: "mine"' render "${s3[@]}" --set backup.serviceAccount.name=mine
  expect s3-instance-role render "${s3[@]}" --set 'backup.extraArgs={--s3-instance-role}'
}

passes_values_on() {
  local node='.spec.containers[0]'
  enter_namespace values
  install_chart --set ipFamily=IPv6,holdUpgrade=true,podLabels.team=shop,'podLabels.app\.kubernetes\.io/name=other' \
    --set-string clusterId=0123456789012345 --set 'extraEnv[0].name=A,extraEnv[0].value=b,nodeSelector.pool=none' \
    --set podSecurityContext.runAsUser=null,podSecurityContext.runAsGroup=null,podSecurityContext.fsGroup=null \
    --set-json 'affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution=[{"topologyKey": "rack"}]'
  wait_until 60 kubectl get pod/raftkv-0
  expect '"--listen-client=\[::\]:2379","--listen-peer=\[::\]:2380","--may-found=false"' field pod/raftkv-0 "$node.args"
  expect '"RAFTKV_CLUSTER_ID","value":"0123456789012345".*"RAFTKV_HOLD_UPGRADE","value":"true".*"A"' field pod/raftkv-0 "$node.env"
  expect '"app.kubernetes.io/name":"raftkv".*"team":"shop"' field pod/raftkv-0 .metadata.labels
  expect '^rack kubernetes.io/hostname$' field pod/raftkv-0 .spec.affinity..topologyKey
  expect '^\{"fsGroupChangePolicy":"OnRootMismatch","runAsNonRoot":true,"seccompProfile"' field pod/raftkv-0 .spec.securityContext
}

# reaches_s3 WORKLOAD
reaches_s3() {
  local pod=.spec.template.spec
  expect '^arn$' field "serviceaccount/$(field "$1" $pod.serviceAccountName)" .metadata.annotations.role
  expect '"--s3-region=eu-west-1"' field "$1" "$pod.containers[0].args"
  expect '"AWS_CA_BUNDLE","value":"/etc/raftkv/s3/ca.crt".*"HTTPS_PROXY"' field "$1" "$pod.containers[0].env"
  expect '"mountPath":"/etc/raftkv/s3","name":"s3-ca"' field "$1" "$pod.containers[0].volumeMounts"
  expect '"name":"s3-ca".*"secretName":"private-ca"' field "$1" $pod.volumes
}

restores_and_backs_up_with_a_role() {
  local access=("${s3[@]}" --set 'backup.serviceAccount.create=true,backup.serviceAccount.annotations.role=arn,nodeSelector.pool=none'
    --set 'backup.s3CaSecret=private-ca,backup.extraArgs={--s3-region=eu-west-1,--base-every=6h}'
    --set 'backup.extraEnv[0].name=HTTPS_PROXY,backup.extraEnv[0].value=proxy')
  enter_namespace role
  render "${access[@]}" --set restorePlan=plan --show-only templates/restore.yaml | kubectl create --filename -
  reaches_s3 job/raftkv-restore-0
  expect_exit 1 '^0$' grep --count base-every <<<"$(field job/raftkv-restore-0 .spec)"
  expect '^[1-9]' field job/raftkv-restore-0 .spec.backoffLimit
  expect hostname field job/raftkv-restore-0 .spec.template.spec.affinity
  kubectl delete jobs,configmaps,serviceaccounts --selector app.kubernetes.io/component=restore
  install_chart "${access[@]}"
  reaches_s3 deployment/raftkv-backup
  expect base-every field deployment/raftkv-backup .spec
}

spreads_over_zones() {
  enter_namespace zones
  add_hosts zones a1 a2 a3 a4 b1 c1
  install_chart --set nodeSelector.pool=zones,zones=required
  wait_until 60 expect '^a. b1 c1$' places
}

survives_drains() {
  local host taint=node.kubernetes.io/unschedulable:NoSchedule # In a real cluster, a controller gives this to a cordoned host.
  enter_namespace drains
  add_hosts drains d1 d2 d3
  install_chart --set nodeSelector.pool=drains
  for host in d1 d2 d3; do
    wait_until 60 expect '^d1 d2 d3$' places
    kubectl taint node $host $taint
    replace_pods --field-selector spec.nodeName=$host
    wait_until 60 expect '^Unschedulable d. d.$' places
    expect_exit 1 '^0$' grep --count WARNING <<<"$(upgrade)" # An upgrade during the drain keeps the rule.
    kubectl taint node $host $taint-
  done
  wait_until 60 expect '^d1 d2 d3$' places
}

opts_out() {
  enter_namespace small
  add_hosts small e1
  install_chart --set nodeSelector.pool=small,hosts=preferred
  wait_until 60 expect '^e1 e1 e1$' places
}

upgrades_from_12() {
  enter_namespace old
  add_hosts old f1 f2
  git archive $release_12 $chart | tar --extract --directory "$place"
  helm install raftkv "$place/$chart" "${values[@]}" "${s3[@]}" --set nodeSelector.pool=old,backup.s3Secret=s3
  wait_until 60 expect '^f. f. f.$' places
  expect WARNING upgrade
  replace_pods --all
  wait_until 60 expect '^f. f. f.$' places
  expect HOLD_UPGRADE field pod/raftkv-0 .spec
  expect 'hosts: preferred' render --set alwaysDrain=true

  add_hosts old f3
  replace_pods --all
  wait_until 60 expect '^f1 f2 f3$' places
  expect_exit 1 '^0$' grep --count WARNING <<<"$(upgrade)"
  expect hostname field statefulset/raftkv .spec.template.spec.affinity
}

check_or_stop "the control plane starts" starts
check "the chart passes its lint, and refuses mistakes with a reason" refuses_mistakes
check "a pod gets IPv6, labels, the hold, the cluster's id, and no fixed user on OpenShift" passes_values_on
check "restore jobs and the agent get a role, a CA, arguments and variables" restores_and_backs_up_with_a_role
check "pods spread over zones" spreads_over_zones
check "draining the hosts in turn never puts two nodes on one" survives_drains
check "with hosts=preferred, all nodes may share a host" opts_out
check "an installation of 1.2 on two hosts upgrades with a warning, and gets the rule on three" upgrades_from_12
