apiVersion: example.com/v1
kind: Pool
metadata: {name: main}
---
# Every rendering has another token, like the certificates of real charts.
apiVersion: v1
kind: Secret
metadata: {name: cni-token}
data: {token: {{ randAlphaNum 24 | b64enc | quote }}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: cilium-config}
data: {kube-proxy-replacement: {{ .Values.kubeProxyReplacement | quote }}}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: cilium}
spec:
  selector: {matchLabels: {k8s-app: cilium}}
  template:
    metadata: {labels: {k8s-app: cilium}}
    spec:
      hostNetwork: true
      tolerations: [{operator: Exists}]
      containers:
      - name: agent
        image: example.com/cni:{{ .Values.tag }}
        env: [{name: KUBERNETES_SERVICE_HOST, value: localhost}]
      volumes: [{name: config, hostPath: {path: /etc/cni/net.d}}]
