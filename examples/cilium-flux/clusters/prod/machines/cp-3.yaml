apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosMachine
metadata:
  name: cp-3
spec:
  clusterRef:
    name: prod
  role: controlplane
  endpoint: 10.0.0.13
  uuid: 12ceb160-abc4-4b15-95fb-e5f3738e9bfb
  hostname: cp-3
  approved: true
  approvalDecision:
    at: 2026-11-29T10:00:00Z
    by: alice@example.com
