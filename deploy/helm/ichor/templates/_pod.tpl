{{/* The pod spec of one shard. Takes root, shard and selector. */}}
{{- define "ichor.pod" -}}
{{- $v := .root.Values }}
{{- $name := include "ichor.name" .root }}
{{- $service := printf "%s.%s" $name .root.Release.Namespace }}
{{- $port := add $v.port (ternary .shard 0 $v.inCluster.enabled) }}
{{- $scheme := include "ichor.scheme" .root | upper }}
{{- $nodeSelector := $v.nodeSelector }}
{{- $tolerations := $v.tolerations -}}
serviceAccountName: {{ $name }}
automountServiceAccountToken: false
# Service links would define ICHOR_* variables, which the agent reads as flags.
enableServiceLinks: false
# The agent waits up to 10 minutes for open Talos calls.
terminationGracePeriodSeconds: 660
{{- if $v.inCluster.enabled }}
# The CNI and cluster DNS may be down during a restore.
hostNetwork: true
dnsPolicy: Default
{{- $nodeSelector = $nodeSelector | default (dict "node-role.kubernetes.io/control-plane" "") }}
{{- range list "node-role.kubernetes.io/control-plane" "node.kubernetes.io/not-ready" }}
{{- $tolerations = append $tolerations (dict "key" . "operator" "Exists") }}
{{- end }}
{{- end }}
{{- range $field, $value := dict "nodeSelector" $nodeSelector "tolerations" $tolerations "affinity" $v.affinity "priorityClassName" $v.priorityClassName "imagePullSecrets" $v.imagePullSecrets }}
{{- with $value }}
{{ toYaml (dict $field .) }}
{{- end }}
{{- end }}
{{- if not (or $v.affinity $v.inCluster.enabled) }}
affinity:
  podAntiAffinity:
    preferredDuringSchedulingIgnoredDuringExecution:
    - weight: 100
      podAffinityTerm:
        topologyKey: kubernetes.io/hostname
        labelSelector:
          matchLabels: {{- .selector | nindent 12 }}
{{- end }}
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  seccompProfile: {type: RuntimeDefault}
containers:
- name: agent
  image: {{ include "ichor.image" .root | quote }}
  imagePullPolicy: {{ $v.image.pullPolicy }}
  args:
  - agent
  - --listen=:{{ $port }}
  - --host={{ $name }},{{ $service }},{{ $service }}.svc,{{ $service }}.svc.cluster.local
  - --cache=/var/lib/ichor/cache
  - --spool=/var/spool/ichor
  {{- if gt (int $v.shards) 1 }}
  - --shards={{ $v.shards }}
  - --shard={{ .shard }}
  {{- end }}
  {{- if $v.inCluster.enabled }}
  - {{ printf "--node-name=%s/$(NODE_NAME)" $v.inCluster.cluster | quote }}
  {{- end }}
  {{- $shard := .shard }}
  {{- range $flag, $key := $v.secret.files }}
  {{- if and $key (eq $flag "heartbeat-url-file") (gt (int $v.shards) 1) }}
  {{- $key = printf "%s-%v" $key $shard }}
  {{- end }}
  {{- with $key }}
  - {{ printf "--%s=/etc/ichor/%s" $flag . | quote }}
  {{- end }}
  {{- end }}
  {{- range $flag, $value := $v.flags }}
  {{- range ternary $value (list $value) (kindIs "slice" $value) }}
  {{- if not (kindIs "invalid" .) }}
  - {{ printf "--%s=%v" $flag . | quote }}
  {{- end }}
  {{- end }}
  {{- end }}
  env:
  - name: NODE_NAME
    valueFrom:
      fieldRef: {fieldPath: spec.nodeName}
  {{- with (($v.resources).limits).memory }}
  - name: GOMEMLIMIT
    value: {{ include "ichor.goMemLimit" (toString .) }}
  {{- end }}
  {{- with $v.env }}{{ toYaml . | nindent 2 }}{{ end }}
  {{- with $v.envFrom }}
  envFrom: {{- toYaml . | nindent 2 }}
  {{- end }}
  ports:
  - {name: web, containerPort: {{ $port }}}
  livenessProbe:
    httpGet: {path: /healthz, port: web, scheme: {{ $scheme }}}
    timeoutSeconds: 5
    failureThreshold: 12
  readinessProbe:
    httpGet: {path: /readyz, port: web, scheme: {{ $scheme }}}
    timeoutSeconds: 5
  resources: {{- toYaml $v.resources | nindent 4 }}
  securityContext:
    allowPrivilegeEscalation: false
    readOnlyRootFilesystem: true
    capabilities: {drop: [ALL]}
  volumeMounts:
  - {name: secret, mountPath: /etc/ichor, readOnly: true}
  - {name: cache, mountPath: /var/lib/ichor}
  - {name: spool, mountPath: /var/spool/ichor}
  - {name: tmp, mountPath: /tmp}
volumes:
- name: secret
  secret:
    secretName: {{ quote $v.secret.name }}
    defaultMode: 288 # 0440
- {name: cache, emptyDir: {}}
- {name: tmp, emptyDir: {}}
- name: spool
  {{- if $v.spool.storageClassName }}
  ephemeral:
    volumeClaimTemplate:
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: {{ quote $v.spool.storageClassName }}
        resources:
          requests: {storage: {{ quote $v.spool.size }}}
  {{- else }}
  emptyDir: {sizeLimit: {{ quote $v.spool.size }}}
  {{- end }}
{{- end }}
