apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosMachine
metadata:
  name: cp-2
spec:
  clusterRef:
    name: prod
  role: controlplane
  endpoint: 10.0.0.12
  uuid: 2c3d3a04-665f-47b3-97f9-a4c2bf88c95a
  hostname: cp-2
  approved: true
  approvalDecision:
    at: 2026-11-29T10:00:00Z
    by: alice@example.com
