{{/* An upgrade with --reuse-values does not see the defaults of values that are newer than the release. Any of those may be missing. */}}

{{/* The beginning of every pod's template, up to and into its spec. Takes (list $ COMPONENT). */}}
{{- define "raftkv.pod" -}}
{{- $values := (first .).Values -}}
metadata:
  labels: {{- merge (include "raftkv.labels" . | fromYaml) ($values.podLabels | default dict) | toYaml | nindent 4 }}
  annotations: {{ toJson $values.podAnnotations }}
spec:
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext: {{ toJson $values.podSecurityContext }}
  {{- range $field, $value := pick $values "nodeSelector" "tolerations" "priorityClassName" }}
  {{- if $value }}
  {{ $field }}: {{ toJson $value }}
  {{- end }}
  {{- end }}
  {{- with include "raftkv.affinity" . | fromJson }}
  affinity: {{ toJson . }}
  {{- end }}
  {{- with $values.image.pullSecrets }}
  imagePullSecrets:
    {{- range . }}
    - name: {{ quote . }}
    {{- end }}
  {{- end }}
{{- end }}

{{/*
Whether each node needs a host of its own: "required" or "preferred". Unless the user has chosen, an existing installation gets the rule
only if its pods obey it already, because a pod that cannot be scheduled would stall the upgrade. It then keeps the rule.
A tool that renders without cluster access sets alwaysDrain after the first installation.
*/}}
{{- define "raftkv.hosts" -}}
{{- $rule := .Values.hosts | default (ternary "preferred" "required" (or .Release.IsUpgrade .Values.alwaysDrain false)) }}
{{- if not .Values.hosts }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "raftkv.name" .) }}
{{- $hosts := list }}
{{- range until (int .spec.replicas) }}
{{- $pod := lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" (include "raftkv.name" $) .) }}
{{- $hosts = $pod | dig "spec" "nodeName" "" | append $hosts }}
{{- end }}
{{- $areApart := ge (len (uniq (compact $hosts))) (max .spec.replicas $.Values.replicas) }}
{{- $rule = ternary "required" (dig "metadata" "annotations" "raftkv/hosts" "preferred" .) $areApart }}
{{- end }}
{{- end }}
{{- $rule }}
{{- end }}

{{/*
The user's affinity, and the rule of raftkv.hosts for the pods that bind data volumes. A spread constraint would not do, because it
stops counting a drained host. Takes (list $ COMPONENT).
*/}}
{{- define "raftkv.affinity" -}}
{{- $affinity := deepCopy ((first .).Values.affinity | default dict) }}
{{- if and (has (last .) (list "node" "restore")) (eq (include "raftkv.hosts" (first .)) "required") }}
{{- $field := "requiredDuringSchedulingIgnoredDuringExecution" }}
{{- $apart := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (include "raftkv.labels" . | fromYaml)) }}
{{- $anti := $affinity.podAntiAffinity | default dict }}
{{- $_ := set $affinity "podAntiAffinity" (set $anti $field (append (get $anti $field | default list) $apart)) }}
{{- end }}
{{- toJson $affinity }}
{{- end }}

{{/* Takes (list $ COMPONENT). */}}
{{- define "raftkv.spread" -}}
{{- $zones := ternary "DoNotSchedule" "ScheduleAnyway" (eq (first .).Values.zones "required") -}}
topologySpreadConstraints:
  {{- range $key, $rule := dict "kubernetes.io/hostname" "DoNotSchedule" "topology.kubernetes.io/zone" $zones }}
  - topologyKey: {{ $key }}
    whenUnsatisfiable: {{ $rule }}
    maxSkew: 1
    nodeTaintsPolicy: Honor
    labelSelector:
      matchLabels: {{- include "raftkv.labels" $ | nindent 8 }}
  {{- end }}
{{- end }}

{{- define "raftkv.container" -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
{{- end }}

{{/* A container of shardctl. It ends in its list of variables, so that the caller can add to that. */}}
{{- define "raftkv.shardctl" -}}
{{ include "raftkv.container" . }}
command: [shardctl]
resources: {{ toJson .Values.toolResources }}
env:
  - { name: SHARDCTL_ENDPOINTS, value: "{{ include "raftkv.host" . }}:2379" }
  {{- if include "raftkv.tls" . }}
  - { name: SHARDCTL_TLS_DIR, value: /etc/raftkv/tls }
  {{- end }}
{{- end }}

{{/* Takes (list $ HOLDER). Without TLS the volume is empty. */}}
{{- define "raftkv.tlsVolume" -}}
- name: tls
  {{- if include "raftkv.tls" (first .) }}
  secret: { secretName: {{ include "raftkv.tlsSecret" . | quote }}, defaultMode: 0440 }
  {{- else }}
  emptyDir: {}
  {{- end }}
{{- end }}

{{- define "raftkv.claimSpec" -}}
accessModes: [ReadWriteOnce]
resources: { requests: { storage: {{ quote .Values.storage.size }} } }
{{- with .Values.storage.className }}
storageClassName: {{ quote . }}
{{- end }}
{{- end }}

{{- /* A volume must hold the plan's estimate and the node's floor, unless it is so large that restore apply accepts it anyway.
       Its file system takes about a twentieth. Older plans name no bytes. */}}
{{- define "raftkv.checkRestoreSpace" -}}
{{- $size := toString .Values.storage.size }}
{{- $number := regexFind "^[0-9.]+" $size }}
{{- $units := dict "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 }}
{{- with get $units (trimPrefix $number $size) }}
{{- $bytes := mulf $number . 0.95 }}
{{- $floor := minf (divf $bytes 4) (maxf 1073741824 (mulf $bytes 0.02)) }}
{{- range (fromJson $.Values.restorePlan).nodes }}
{{- if gt (minf (addf (default 0 .diskBytes) $floor) (default 0 .acceptedDiskBytes)) $bytes }}
{{- $enough := divf (addf .diskBytes 1073741824) 0.93 1073741824 | ceil | int }}
{{- fail (printf "storage.size is %s, but the restore of %s needs %dGi; raise it in your values" $size .name $enough) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
