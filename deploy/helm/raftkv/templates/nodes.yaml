{{- $domain := include "raftkv.domain" . }}
{{- $scheme := include "raftkv.scheme" . }}
{{- $options := dict "name" "$(POD)" "initial-cluster" (include "raftkv.founders" .) "join" (print $domain ":2380") "rejoin" true }}
{{- $_ := set $options "may-found" (empty .Values.clusterId) }}
{{- $_ := set $options "advertise-peer" (printf "$(POD).%s:2380" $domain) }}
{{- $_ := set $options "advertise-client" (printf "%s://$(POD).%s:2379" $scheme $domain) }}
{{- $_ := set $options "cluster-token" .Release.Namespace }}
{{- $_ := set $options "stop-delay-ms" 10000 }}
{{- /* A folder in the volume, because the node cannot keep the volume's root to its own user. */}}
{{- $_ := set $options "data-dir" "/var/lib/raftkv/data" }}
{{- if include "raftkv.tls" . }}{{ $_ := set $options "tls-dir" "/etc/raftkv/tls" }}{{ end }}
{{- if eq (.Values.ipFamily | default "") "IPv6" }}
{{- $_ := set $options "listen-client" "[::]:2379" }}
{{- $_ := set $options "listen-peer" "[::]:2380" }}
{{- end }}
{{- range $option, $value := .Values.options }}{{ $_ := set $options $option $value }}{{ end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "raftkv.metadata" (list . "" "node") | nindent 2 }}
  annotations: { raftkv/hosts: {{ include "raftkv.hosts" . }} }
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ include "raftkv.name" . }}-nodes
  podManagementPolicy: Parallel # No node is ready before a majority runs.
  minReadySeconds: 10
  selector:
    matchLabels: {{- include "raftkv.labels" (list . "node") | nindent 6 }}
  template:
    {{- include "raftkv.pod" (list . "node") | nindent 4 }}
      {{- include "raftkv.spread" (list . "node") | nindent 6 }}
      terminationGracePeriodSeconds: {{ add 20 (div (get $options "stop-delay-ms") 1000) }}
      containers:
        - name: node
          {{- include "raftkv.container" . | nindent 10 }}
          # Flags and not variables, because the node refuses a flag that it does not know.
          args:
            {{- range $option, $value := $options }}
            - {{ printf "--%s=%v" $option (ternary (int64 $value) $value (kindIs "float64" $value)) | quote }}
            {{- end }}
          env:
            - { name: POD, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: RAFTKV_ZONE, valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } } }
            - { name: SHARDCTL_ENDPOINTS, value: "localhost:2379" }
            {{- if include "raftkv.tls" . }}
            - { name: SHARDCTL_TLS_DIR, value: /etc/raftkv/tls }
            {{- end }}
            {{- /* These two are variables, because release 1.2 would refuse them as flags. */}}
            {{- with .Values.clusterId }}
            - { name: RAFTKV_CLUSTER_ID, value: {{ quote . }} }
            {{- end }}
            {{- if .Values.holdUpgrade }}
            - { name: RAFTKV_HOLD_UPGRADE, value: "true" }
            {{- end }}
            {{- range .Values.extraEnv }}
            - {{ toJson . }}
            {{- end }}
          ports:
            - { name: client, containerPort: 2379 }
            - { name: peer, containerPort: 2380 }
          resources: {{ toJson .Values.resources }}
          # A node answers no probe while it recovers its log. It may take half an hour for that.
          startupProbe:
            httpGet: { path: /livez, port: client, scheme: {{ upper $scheme }} }
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 900
          livenessProbe:
            httpGet: { path: /livez, port: client, scheme: {{ upper $scheme }} }
            timeoutSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: client, scheme: {{ upper $scheme }} }
            periodSeconds: 3
            timeoutSeconds: 5
          # The hosts take the node out of the service first, so that the clients that it sends away do not come back.
          lifecycle: { preStop: { sleep: { seconds: 5 } } }
          volumeMounts:
            - { name: data, mountPath: /var/lib/raftkv }
            - { name: tls, mountPath: /etc/raftkv/tls, readOnly: true }
      volumes: {{- include "raftkv.tlsVolume" (list . "node") | nindent 8 }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: { name: data }
      spec: {{- include "raftkv.claimSpec" . | nindent 8 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "raftkv.metadata" (list . "" "node") | nindent 2 }}
spec:
  maxUnavailable: 1 # Any two nodes may be the majority of a shard, however many there are.
  selector:
    matchLabels: {{- include "raftkv.labels" (list . "node") | nindent 6 }}
