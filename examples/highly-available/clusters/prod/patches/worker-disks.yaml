# For the workers: limit Talos's share of the system disk, and use the rest as a local storage volume.
apiVersion: v1alpha1
kind: VolumeConfig
name: EPHEMERAL
provisioning:
  minSize: 20GiB
  maxSize: 100GiB
---
apiVersion: v1alpha1
kind: UserVolumeConfig
name: local
provisioning:
  diskSelector:
    match: system_disk
  minSize: 20GiB
  grow: true
