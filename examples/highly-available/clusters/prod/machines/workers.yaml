# A file may contain several documents.
apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosMachine
metadata:
  name: w-1
spec:
  clusterRef:
    name: prod
  role: worker
  endpoint: 10.0.0.21
  uuid: 1fde18dd-7dc6-42c7-a09e-522a097cfa6e
  hostname: w-1
  approved: true
  approvalDecision:
    at: 2026-11-29T10:10:00Z
    by: alice@example.com
---
apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosMachine
metadata:
  name: w-2
spec:
  clusterRef:
    name: prod
  role: worker
  endpoint: 10.0.0.22
  uuid: 30569aa4-af03-4026-b4a1-2f165883a8fe
  hostname: w-2
  approved: true
  approvalDecision:
    at: 2026-11-29T10:10:00Z
    by: alice@example.com
  install:
    diskSelector: # overrides the cluster's disk
      type: nvme
      size: ">= 400GB"
  labels:
    example.com/storage: fast
  taints:
  - dedicated=storage:NoSchedule
  patches:
  - inline:
      apiVersion: v1alpha1
      kind: UserVolumeConfig
      name: data
      provisioning:
        diskSelector:
          match: disk.transport == "nvme" && !system_disk
        minSize: 100GiB
