{{- if and (include "raftkv.tls" .) (not .Values.rootPasswordSecret) }}
apiVersion: v1
kind: Secret
metadata:
  {{- include "raftkv.metadata" (list . "-root-password" "auth") | nindent 2 }}
  annotations:
    helm.sh/resource-policy: keep # The volumes outlive the release too.
data:
  password: {{ lookup "v1" "Secret" .Release.Namespace (include "raftkv.passwordSecret" .) | dig "data" "password" (randAlphaNum 32 | b64enc) | quote }}
{{- end }}
