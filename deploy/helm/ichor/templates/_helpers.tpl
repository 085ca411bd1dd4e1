{{/* The name leaves room for a shard suffix. */}}
{{- define "ichor.name" -}}
{{ ternary .Release.Name (printf "%s-ichor" .Release.Name) (contains "ichor" .Release.Name) | trunc 58 | trimSuffix "-" }}
{{- end }}

{{- define "ichor.selector" -}}
app.kubernetes.io/name: ichor
app.kubernetes.io/instance: {{ quote .Release.Name }}
{{- end }}

{{- define "ichor.labels" -}}
{{ include "ichor.selector" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{- define "ichor.image" -}}
{{- required "image.repository is required" .Values.image.repository }}
{{- if .Values.image.digest }}@{{ .Values.image.digest }}
{{- else }}:{{ .Values.image.tag | default .Chart.AppVersion | required "image.tag or image.digest is required" }}
{{- end }}
{{- end }}

{{- define "ichor.scheme" -}}
{{ if index .Values.secret.files "tls-cert" }}https{{ else }}http{{ end }}
{{- end }}

{{/* The rest of the limit is for the executable and the child processes that open snapshots. */}}
{{- define "ichor.goMemLimit" -}}
{{- $mib := regexFind "^[0-9.]+" . | float64 | mulf (ternary 1024 1 (hasSuffix "Gi" .)) | int }}
{{- if or (not (regexMatch "^[0-9.]+[MG]i$" .)) (lt $mib 192) }}
{{- fail "resources.limits.memory must be in Mi or Gi, and at least 192Mi" }}
{{- end }}
{{- sub (div (mul $mib 3) 4) 64 }}MiB
{{- end }}

{{- define "ichor.validate" -}}
{{- $flags := .Values.flags }}
{{- $files := .Values.secret.files }}
{{- if hasPrefix "file:" (required "flags.repo is required" $flags.repo) }}
{{- fail "flags.repo must be an HTTP or SSH URL" }}
{{- end }}
{{- if not (hasPrefix "s3://" (required "flags.state is required" $flags.state)) }}
{{- fail "flags.state must be an s3:// URL: a pod's files are not persistent" }}
{{- end }}
{{- range list "listen" "cache" "spool" "shards" "shard" "node-name" "once" }}
{{- if hasKey $flags . }}{{ fail (printf "flags.%s is managed by the chart; see values.yaml" .) }}{{ end }}
{{- end }}
{{- if index $flags "single-agent" }}
{{- fail "flags.single-agent is not supported: a pod can overlap with its replacement" }}
{{- end }}
{{- if not (or (index $files "token-file") (index $files "client-ca") (index $flags "listen-public")) }}
{{- fail "set secret.files.token-file, secret.files.client-ca or flags.listen-public" }}
{{- end }}
{{- if and .Values.inCluster.enabled (not .Values.inCluster.cluster) }}
{{- fail "inCluster.cluster is required: the name of this cluster in the fleet repository" }}
{{- end }}
{{- end }}
