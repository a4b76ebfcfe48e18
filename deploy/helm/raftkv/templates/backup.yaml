{{- if .Values.backup.enabled }}
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "raftkv.metadata" (list . "-backup" "backup") | nindent 2 }}
spec:
  replicas: 1
  strategy: { type: Recreate }
  selector:
    matchLabels: {{- include "raftkv.labels" (list . "backup") | nindent 6 }}
  template:
    {{- include "raftkv.pod" (list . "backup") | nindent 4 }}
      containers:
        - name: backup
          args:
            - backup
            - run
            - {{ .Values.backup.s3 | default "/backups" | quote }}
            - --keep={{ .Values.backup.keep }}
            - --key-file=/etc/raftkv/backup/backup.key
            {{- range .Values.backup.extraArgs }}
            - {{ quote . }}
            {{- end }}
          {{- include "raftkv.shardctl" . | nindent 10 }}
          {{- include "raftkv.backupAccess" . | nindent 10 }}
            - { name: tls, mountPath: /etc/raftkv/tls, readOnly: true }
      {{- include "raftkv.backupVolumes" . | nindent 6 }}
        {{- include "raftkv.tlsVolume" (list . "backup") | nindent 8 }}
{{- include "raftkv.backupAccount" (list . "backup") }}
{{- end }}
