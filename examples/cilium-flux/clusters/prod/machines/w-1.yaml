apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosMachine
metadata:
  name: w-1
spec:
  clusterRef:
    name: prod
  role: worker
  endpoint: 10.0.0.21
  uuid: 08fbce26-17e4-40e9-81df-51e8c65da961
  hostname: w-1
  approved: true
  approvalDecision:
    at: 2026-11-29T10:00:00Z
    by: alice@example.com
