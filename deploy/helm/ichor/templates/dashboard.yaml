{{- if .Values.grafanaDashboard.enabled }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "ichor.name" . }}-dashboard
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "ichor.labels" . | nindent 4 }}
    {{- with .Values.grafanaDashboard.labels }}{{ toYaml . | nindent 4 }}{{ end }}
data:
  ichor.json: {{ .Files.Get "dashboards/ichor.json" | required "dashboards/ichor.json is empty" | fromJson | toJson | quote }}
{{- end }}
