apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosMachine
metadata:
  name: w-2
spec:
  clusterRef:
    name: prod
  role: worker
  endpoint: 10.0.0.22
  uuid: bf3f811e-8dd7-4229-a4c3-67d620ada641
  hostname: w-2
  values: {link: eno1} # other hardware
  approved: true
  approvalDecision:
    at: 2026-11-29T10:00:00Z
    by: alice@example.com
