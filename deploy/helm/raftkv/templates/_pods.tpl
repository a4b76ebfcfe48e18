{{/* The beginning of every pod's template, up to and into its spec. Takes (list $ COMPONENT). */}}
{{- define "raftkv.pod" -}}
{{- $values := (first .).Values -}}
metadata:
  labels: {{- include "raftkv.labels" . | nindent 4 }}
  annotations: {{ toJson $values.podAnnotations }}
spec:
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext: {{ toJson $values.podSecurityContext }}
  {{- range $field, $value := pick $values "nodeSelector" "tolerations" "affinity" "priorityClassName" }}
  {{- if $value }}
  {{ $field }}: {{ toJson $value }}
  {{- end }}
  {{- end }}
  {{- with $values.image.pullSecrets }}
  imagePullSecrets:
    {{- range . }}
    - name: {{ quote . }}
    {{- end }}
  {{- end }}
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

{{/* A container of shardctl. It ends in its list of mounts, so that the caller can add to that. */}}
{{- define "raftkv.shardctl" -}}
{{ include "raftkv.container" . }}
command: [shardctl]
resources: {{ toJson .Values.toolResources }}
env:
  - { name: TMPDIR, value: /scratch } # Only the backup agent sorts in files, and has a volume there.
  - { name: SHARDCTL_ENDPOINTS, value: "{{ include "raftkv.host" . }}:2379" }
  {{- if include "raftkv.tls" . }}
  - { name: SHARDCTL_TLS_DIR, value: /etc/raftkv/tls }
  {{- end }}
volumeMounts:
  - { name: tls, mountPath: /etc/raftkv/tls, readOnly: true }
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

{{/* What a container needs to reach the backups. It continues the container's list of mounts. */}}
{{- define "raftkv.backupAccess" }}
  - { name: scratch, mountPath: /scratch }
  - { name: key, mountPath: /etc/raftkv/backup, readOnly: true }
  {{- if .Values.backup.claim }}
  - { name: backups, mountPath: /backups }
  {{- end }}
{{- with .Values.backup.s3Secret }}
envFrom: [{ secretRef: { name: {{ quote . }} } }]
{{- end }}
{{- end }}

{{- define "raftkv.backupVolumes" -}}
- { name: scratch, emptyDir: {} }
- { name: key, secret: { secretName: {{ quote .Values.backup.keySecret }}, defaultMode: 0440 } }
{{- with .Values.backup.claim }}
- { name: backups, persistentVolumeClaim: { claimName: {{ quote . }} } }
{{- end }}
{{- end }}
