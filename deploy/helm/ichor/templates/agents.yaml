{{- include "ichor.validate" . }}
{{- $daemonSet := .Values.inCluster.enabled }}
{{- range $shard := until (int .Values.shards) }}
{{- $selector := printf "%s\nichor.maesh.dev/shard: \"%d\"" (include "ichor.selector" $) $shard }}
---
apiVersion: apps/v1
kind: {{ ternary "DaemonSet" "Deployment" $daemonSet }}
metadata:
  name: {{ include "ichor.name" $ }}-{{ $shard }}
  namespace: {{ quote $.Release.Namespace }}
  labels: {{- include "ichor.labels" $ | nindent 4 }}
spec:
  {{- if not $daemonSet }}
  replicas: {{ $.Values.replicas }}
  {{- end }}
  selector:
    matchLabels: {{- $selector | nindent 6 }}
  template:
    metadata:
      labels: {{- $selector | nindent 8 }}
      {{- with $.Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec: {{- include "ichor.pod" (dict "root" $ "shard" $shard "selector" $selector) | nindent 6 }}
{{- if and (not $daemonSet) (gt (int $.Values.replicas) 1) }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "ichor.name" $ }}-{{ $shard }}
  namespace: {{ quote $.Release.Namespace }}
  labels: {{- include "ichor.labels" $ | nindent 4 }}
spec:
  maxUnavailable: 1
  # A Git outage makes every agent unready, and must not block drains.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{- $selector | nindent 6 }}
{{- end }}
{{- end }}
