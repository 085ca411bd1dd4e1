apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosOperation
metadata:
  name: 20261129-reboot-w1
spec:
  clusterRef: {name: prod, id: 1f3a9c0d2b4e6f78}
  kind: from-a-later-release
  createdAt: 2026-11-29T10:00:00Z
  expiresAt: 2026-11-30T10:00:00Z
  node:
    machineRef: {name: w-1, uuid: 4c4c4544-0039-3510-8052-b4c04f4e3733}
    action: reboot
