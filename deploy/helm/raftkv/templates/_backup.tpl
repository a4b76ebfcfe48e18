{{/* What the backup agent and the restore jobs need to reach the backups. */}}

{{/* Empty if the pods use the namespace's default account. */}}
{{- define "raftkv.backupAccountName" -}}
{{- with .Values.backup.serviceAccount }}
{{- if .name }}{{ .name }}{{ else if .create }}{{ include "raftkv.name" $ }}-backup{{ end }}
{{- end }}
{{- end }}

{{/* Takes (list $ COMPONENT). */}}
{{- define "raftkv.backupAccount" -}}
{{- if ((first .).Values.backup.serviceAccount).create }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "raftkv.backupAccountName" (first .) | quote }}
  namespace: {{ (first .).Release.Namespace | quote }}
  labels: {{- include "raftkv.labels" . | nindent 4 }}
  annotations: {{ (first .).Values.backup.serviceAccount.annotations | default dict | toJson }}
{{- end }}
{{- end }}

{{/* Continues a container's list of variables, and ends in its list of mounts. */}}
{{- define "raftkv.backupAccess" }}
  - { name: TMPDIR, value: /scratch }
  {{- if .Values.backup.s3CaSecret }}
  - { name: AWS_CA_BUNDLE, value: /etc/raftkv/s3/ca.crt }
  {{- end }}
  {{- range .Values.backup.extraEnv }}
  - {{ toJson . }}
  {{- end }}
{{- with .Values.backup.s3Secret }}
envFrom: [{ secretRef: { name: {{ quote . }} } }]
{{- end }}
volumeMounts:
  - { name: scratch, mountPath: /scratch }
  - { name: key, mountPath: /etc/raftkv/backup, readOnly: true }
  {{- if .Values.backup.s3CaSecret }}
  - { name: s3-ca, mountPath: /etc/raftkv/s3, readOnly: true }
  {{- end }}
  {{- if .Values.backup.claim }}
  - { name: backups, mountPath: /backups }
  {{- end }}
{{- end }}

{{/* Continues a pod's spec, and ends in its list of volumes. */}}
{{- define "raftkv.backupVolumes" -}}
{{- with include "raftkv.backupAccountName" . -}}
serviceAccountName: {{ quote . }}
{{ end -}}
volumes:
  - { name: scratch, emptyDir: {} }
  - { name: key, secret: { secretName: {{ quote .Values.backup.keySecret }}, defaultMode: 0440 } }
  {{- with .Values.backup.s3CaSecret }}
  - { name: s3-ca, secret: { secretName: {{ quote . }}, items: [{ key: ca.crt, path: ca.crt }] } }
  {{- end }}
  {{- with .Values.backup.claim }}
  - { name: backups, persistentVolumeClaim: { claimName: {{ quote . }} } }
  {{- end }}
{{- end }}
