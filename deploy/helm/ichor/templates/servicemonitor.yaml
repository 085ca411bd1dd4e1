{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "ichor.name" . }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "ichor.labels" . | nindent 4 }}
    {{- with .Values.serviceMonitor.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels: {{- include "ichor.selector" . | nindent 6 }}
  endpoints:
  - port: web
    path: /metrics
    scheme: {{ include "ichor.scheme" . }}
    interval: {{ .Values.serviceMonitor.interval }}
    # The cluster label names the managed cluster, not the one that Prometheus runs in.
    honorLabels: true
    {{- with index .Values.secret.files "token-file" }}
    authorization:
      credentials: {name: {{ quote $.Values.secret.name }}, key: {{ $.Values.serviceMonitor.tokenKey | default . | quote }}}
    {{- end }}
    {{- with .Values.serviceMonitor.tlsConfig }}
    tlsConfig: {{- toYaml . | nindent 6 }}
    {{- end }}
{{- end }}
