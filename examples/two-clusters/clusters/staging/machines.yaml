apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosMachine
metadata:
  name: cp-1
spec:
  clusterRef:
    name: staging
  role: controlplane
  endpoint: 10.2.0.11
  uuid: e3b5c9f6-cc3d-475d-9f75-d03436b78628
  approved: true
---
# Not approved: Ichor observes this machine but does not change it.
apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosMachine
metadata:
  name: w-1
spec:
  clusterRef:
    name: staging
  role: worker
  endpoint: "[fd00:2::21]:50000"
  uuid: 3e7b8eed-17d5-4f84-be6c-13801f12f3bd
  approved: false
  patches:
  # Ichor reaches it over IPv6, and its kubelet uses its IPv4 address.
  - inline:
      machine:
        kubelet:
          nodeIP:
            validSubnets: [0.0.0.0/0]
