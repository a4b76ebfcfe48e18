{{- /* Nodes beyond replicas are drained while they still run, and removed when they have been told to stop. */}}
{{- $name := include "raftkv.name" . }}
{{- $firstSurplus := printf "%s-%d" $name (int .Values.replicas) }}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "spec" "replicas" 0 }}
{{- /* Other upgrades do not wait for the cluster, because they may be what repairs it. A rollback is not rendered anew. */}}
{{- $before := ternary "pre-upgrade,pre-rollback" "pre-rollback" (or .Values.alwaysDrain (gt (int $running) (int .Values.replicas))) }}
{{- $jobs := dict "drain" (dict "on" $before "args" (list "node" "drain" $firstSurplus "--and-higher" "--wait" "--timeout=30")) }}
{{- $_ := set $jobs "remove" (dict "on" "post-upgrade,post-rollback" "args" (list "node" "remove" $firstSurplus "--and-higher" "--wait" "--timeout=30")) }}
{{- if include "raftkv.tls" . }}
{{- $args := list "auth" "init" "--password-file=/etc/raftkv/login/password" }}
{{- $on := "post-install,post-upgrade" }}
{{- if .Values.monitoring.enabled }}{{ $args = append $args "--grant=prometheus=raftkv:monitor" }}{{ end }}
{{- if .Values.backup.enabled }}
{{- $args = append $args "--grant=backup=raftkv:backup" }}
{{- /* A new agent needs its user before it starts, or helm --wait would wait for it in vain. */}}
{{- if and $running (not (lookup "apps/v1" "Deployment" .Release.Namespace (print $name "-backup"))) }}{{ $on = "pre-upgrade" }}{{ end }}
{{- end }}
{{- $_ := set $jobs "auth" (dict "on" $on "args" $args) }}
{{- end }}
{{- range $job, $hook := $jobs }}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "raftkv.metadata" (list $ (print "-" $job) $job) | nindent 2 }}
  annotations:
    helm.sh/hook: {{ $hook.on }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 2
  template:
    {{- include "raftkv.pod" (list $ $job) | nindent 4 }}
      restartPolicy: Never
      containers:
        - name: {{ $job }}
          args: {{ toJson $hook.args }}
          {{- include "raftkv.shardctl" $ | nindent 10 }}
          volumeMounts:
            - { name: tls, mountPath: /etc/raftkv/tls, readOnly: true }
            {{- if eq $job "auth" }}
            - { name: login, mountPath: /etc/raftkv/login, readOnly: true }
            {{- end }}
      volumes:
        {{- include "raftkv.tlsVolume" (list $ "root") | nindent 8 }}
        {{- if eq $job "auth" }}
        - { name: login, secret: { secretName: {{ include "raftkv.passwordSecret" $ | quote }}, defaultMode: 0440 } }
        {{- end }}
{{- end }}
