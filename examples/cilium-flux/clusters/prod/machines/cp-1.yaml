apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosMachine
metadata:
  name: cp-1
spec:
  clusterRef:
    name: prod
  role: controlplane
  endpoint: 10.0.0.11
  uuid: 351dfabd-b319-4b73-88d4-d4ce65c9b91d
  hostname: cp-1
  approved: true
  approvalDecision:
    at: 2026-11-29T10:00:00Z
    by: alice@example.com
