{{- define "raftkv.name" -}}
{{ .Values.fullnameOverride | default (ternary .Release.Name (print .Release.Name "-raftkv") (contains "raftkv" .Release.Name)) }}
{{- end }}

{{/* The service for clients, which leads to the nodes that are ready. */}}
{{- define "raftkv.host" -}}
{{ include "raftkv.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The headless service. It stands for all nodes, and POD.DOMAIN for one. */}}
{{- define "raftkv.domain" -}}
{{ include "raftkv.name" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* Empty without TLS. */}}
{{- define "raftkv.tls" -}}
{{ if ne .Values.tls.source "none" }}true{{ end }}
{{- end }}

{{- define "raftkv.scheme" -}}
http{{ if include "raftkv.tls" . }}s{{ end }}
{{- end }}

{{/* Always the first three pods, so that a change of replicas restarts no node. */}}
{{- define "raftkv.founders" -}}
{{ range until 3 }}{{ $pod := print (include "raftkv.name" $) "-" . }}{{ if . }},{{ end }}{{ $pod }}={{ $pod }}.{{ include "raftkv.domain" $ }}:2380{{ end }}
{{- end }}

{{- define "raftkv.passwordSecret" -}}
{{ .Values.rootPasswordSecret | default (print (include "raftkv.name" .) "-root-password") }}
{{- end }}

{{/* Takes (list $ HOLDER), where the holder is node, root, backup or prometheus. */}}
{{- define "raftkv.tlsSecret" -}}
{{ get (first .).Values.tls.secrets (last .) | default (print (include "raftkv.name" (first .)) "-" (last .) "-tls") }}
{{- end }}

{{/* Takes (list $ COMPONENT). Selectors use these labels too, so none may change between versions. */}}
{{- define "raftkv.labels" -}}
app.kubernetes.io/name: raftkv
app.kubernetes.io/instance: {{ include "raftkv.name" (first .) }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{/* Takes (list $ SUFFIX COMPONENT). */}}
{{- define "raftkv.metadata" -}}
name: {{ include "raftkv.name" (first .) }}{{ index . 1 }}
namespace: {{ (first .).Release.Namespace | quote }}
labels: {{- include "raftkv.labels" . | nindent 2 }}
{{- end }}
