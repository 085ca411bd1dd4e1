# For the control planes: etcd's quota and metrics, and the API server's admission and audit settings.
cluster:
  etcd:
    extraArgs:
      quota-backend-bytes: "8589934592" # 8 GiB
      listen-metrics-urls: http://0.0.0.0:2381
  apiServer:
    extraArgs:
      event-ttl: 4h
    auditPolicy:
      apiVersion: audit.k8s.io/v1
      kind: Policy
      rules:
      - level: Metadata
  controllerManager:
    extraArgs:
      terminated-pod-gc-threshold: "500"
