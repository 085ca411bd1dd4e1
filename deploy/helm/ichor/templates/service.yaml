apiVersion: v1
kind: Service
metadata:
  name: {{ include "ichor.name" . }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "ichor.labels" . | nindent 4 }}
spec:
  # The status page explains why an agent is not ready.
  publishNotReadyAddresses: true
  selector: {{- include "ichor.selector" . | nindent 4 }}
  ports:
  - {name: web, port: {{ .Values.port }}, targetPort: web}
