{{- if eq .Values.tls.source "cert-manager" }}
{{- $name := include "raftkv.name" . }}
{{- if not .Values.tls.certManager.issuerRef }}
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {{- include "raftkv.metadata" (list . "-self-signed" "tls") | nindent 2 }}
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {{- include "raftkv.metadata" (list . "-ca" "tls") | nindent 2 }}
spec:
  isCA: true
  commonName: {{ $name }} CA
  duration: 87600h0m0s
  secretName: {{ $name }}-ca
  privateKey: { algorithm: ECDSA, size: 256, rotationPolicy: Never } # With a new key, old and new certificates would refuse each other.
  issuerRef: { kind: Issuer, name: {{ $name }}-self-signed }
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {{- include "raftkv.metadata" (list . "-ca" "tls") | nindent 2 }}
spec:
  ca: { secretName: {{ $name }}-ca }
{{- end }}
{{- range $holder, $isUsed := dict "node" true "root" true "backup" .Values.backup.enabled "prometheus" .Values.monitoring.enabled }}
{{- if $isUsed }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {{- include "raftkv.metadata" (list $ (print "-" $holder) "tls") | nindent 2 }}
spec:
  secretName: {{ include "raftkv.tlsSecret" (list $ $holder) | quote }}
  issuerRef: {{ $.Values.tls.certManager.issuerRef | default (dict "kind" "Issuer" "name" (print $name "-ca")) | toJson }}
  privateKey: { algorithm: ECDSA, size: 256 }
  {{- if ne $holder "node" }}
  commonName: {{ $holder }}
  usages: [digital signature, client auth]
  {{- else }}
  commonName: {{ $name }}-node
  usages: [digital signature, client auth, server auth]
  ipAddresses: [127.0.0.1]
  {{- $short := print $name "." $.Release.Namespace }}
  {{- $hosts := list "localhost" $name $short (print $short ".svc") (include "raftkv.host" $) (print "*." (include "raftkv.domain" $)) }}
  dnsNames: {{ concat $hosts $.Values.tls.certManager.dnsNames | toJson }}
  # With spare names, so that a new pod seldom waits for a new certificate.
  uris:
    {{- range until (int (mul 16 (add1 (div $.Values.replicas 16)))) }}
    - urn:raftkv:node:{{ $name }}-{{ . }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}
{{- end }}
