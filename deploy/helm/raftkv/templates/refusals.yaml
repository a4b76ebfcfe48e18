{{- /* What the schema cannot check, or cannot explain. This file renders nothing. */}}
{{- $name := include "raftkv.name" . }}
{{- if not .Values.image.repository }}
{{- fail "image.repository is empty: run make image, push the image to your registry, and name it here" }}
{{- end }}
{{- if not (regexMatch "^[a-z]([-a-z0-9]{0,43}[a-z0-9])?$" $name) }}
{{- fail (printf "the name %q must be 1 to 45 of a-z, 0-9 and '-', and begin with a letter: set fullnameOverride" $name) }}
{{- end }}
{{- $instead := dict "listen-client" "ipFamily" "listen-peer" "ipFamily" "cluster-id" "clusterId" "hold-upgrade" "holdUpgrade" }}
{{- range $option, $value := $instead }}
{{- if hasKey $.Values.options $option }}
{{- fail (printf "options.%s is %v, but the chart sets this option: use the value %s" $option (get $.Values.options $option) $value) }}
{{- end }}
{{- end }}
{{- range list "name" "data-dir" "advertise-peer" "initial-cluster" "join" "tls-dir" }}
{{- if hasKey $.Values.options . }}
{{- fail (printf "options.%s is %v, but the chart sets this option itself" . (get $.Values.options .)) }}
{{- end }}
{{- end }}

{{- if or .Values.backup.enabled .Values.restorePlan }}
{{- if eq (empty .Values.backup.s3) (empty .Values.backup.claim) }}
{{- fail (printf "backup.s3 is %q and backup.claim is %q: give exactly one of them" .Values.backup.s3 .Values.backup.claim) }}
{{- end }}
{{- $extras := list .Values.backup.extraArgs .Values.backup.extraEnv | toJson }}
{{- $hasOwn := regexMatch "--s3-(instance-role|credentials-file)|AWS_(ACCESS_KEY_ID|WEB_IDENTITY|CONTAINER_CREDENTIALS)" $extras }}
{{- if and .Values.backup.s3 (not (or .Values.backup.s3Secret (include "raftkv.backupAccountName" .) $hasOwn)) }}
{{- $ways := "set backup.s3Secret or backup.serviceAccount, or add --s3-instance-role to backup.extraArgs" }}
{{- fail (printf "backup.s3 is %q, but there are no credentials for it: %s" .Values.backup.s3 $ways) }}
{{- end }}
{{- if and (.Values.backup.serviceAccount).annotations (not .Values.backup.serviceAccount.create) }}
{{- fail "backup.serviceAccount.annotations apply only to an account that the chart creates: set backup.serviceAccount.create" }}
{{- end }}
{{- if contains "M" .Values.backup.keep }}
{{- fail (printf "backup.keep is %q: a capital M could mean months, so write 30d for a month or 1m for a minute" .Values.backup.keep) }}
{{- end }}
{{- if not .Values.backup.keySecret }}
{{- fail "backup.keySecret is empty: name a secret whose key backup.key has 32 random bytes" }}
{{- end }}
{{- end }}

{{- /* Every namespace has this map, so it tells an installation from helm template. */}}
{{- if lookup "v1" "ConfigMap" .Release.Namespace "kube-root-ca.crt" }}
{{- if .Values.restorePlan }}
{{- fail "restorePlan is only for helm template --show-only templates/restore.yaml: leave it out here" }}
{{- end }}
{{- range $holder, $isUsed := dict "node" true "root" true "backup" .Values.backup.enabled "prometheus" .Values.monitoring.enabled }}
{{- $secret := include "raftkv.tlsSecret" (list $ $holder) }}
{{- /* A secret with a name of the user's may come with this very release. */}}
{{- if and $isUsed (eq $.Values.tls.source "secrets") (not (get $.Values.tls.secrets $holder)) (not (lookup "v1" "Secret" $.Release.Namespace $secret)) }}
{{- fail (printf "there is no secret %s: make it as docs/operating/kubernetes.md says, or set tls.source=cert-manager" $secret) }}
{{- end }}
{{- end }}
{{- end }}
