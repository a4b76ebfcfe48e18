{{- if .Values.monitoring.enabled }}
{{- $metadata := merge (include "raftkv.metadata" (list . "" "monitoring") | fromYaml) (dict "labels" .Values.monitoring.labels) }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata: {{- toYaml $metadata | nindent 2 }}
spec:
  selector:
    matchLabels: {{- include "raftkv.labels" (list . "node") | nindent 6 }}
  endpoints:
    - port: client
      scheme: {{ include "raftkv.scheme" . }}
      interval: {{ .Values.monitoring.interval }}
      # Alerts and dashboards take each job that begins with "raftkv" for a cluster. A pod's name outlives its address.
      relabelings:
        - { action: replace, targetLabel: job, replacement: raftkv/{{ .Release.Namespace }}/{{ include "raftkv.name" . }} }
        - { action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name] }
      {{- if include "raftkv.tls" . }}
      {{- $secret := include "raftkv.tlsSecret" (list . "prometheus") | quote }}
      tlsConfig:
        serverName: {{ include "raftkv.host" . }}
        ca: { secret: { name: {{ $secret }}, key: ca.crt } }
        cert: { secret: { name: {{ $secret }}, key: tls.crt } }
        keySecret: { name: {{ $secret }}, key: tls.key }
      {{- end }}
{{- with .Values.monitoring.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {{- toYaml $metadata | nindent 2 }}
spec: {{- nindent 2 . }}
{{- end }}
{{- end }}
