apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "ichor.name" . }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "ichor.labels" . | nindent 4 }}
  {{- with .Values.serviceAccount.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
