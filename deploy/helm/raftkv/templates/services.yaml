apiVersion: v1
kind: Service
metadata:
  {{- include "raftkv.metadata" (list . "" "client") | nindent 2 }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "raftkv.labels" (list . "node") | nindent 4 }}
  ports:
    - { name: client, port: 2379, targetPort: client }
---
apiVersion: v1
kind: Service
metadata: {{- include "raftkv.metadata" (list . "-nodes" "node") | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # Nodes must find each other to become ready.
  selector: {{- include "raftkv.labels" (list . "node") | nindent 4 }}
  ports:
    - { name: client, port: 2379, targetPort: client }
    - { name: peer, port: 2380, targetPort: peer }
