{{- if .Values.prometheusRule.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "ichor.name" . }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "ichor.labels" . | nindent 4 }}
    {{- with .Values.prometheusRule.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  groups:
  {{- range $path, $_ := .Files.Glob "rules/*.yaml" }}
  {{- ($.Files.Get $path | fromYaml).groups | required (printf "%s has no rule groups" $path) | toYaml | nindent 2 }}
  {{- end }}
{{- end }}
