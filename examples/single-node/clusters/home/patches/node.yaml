# A Talos config patch of several documents. The first is merged into the machine config that Talos generates; the others
# are separate config documents.
machine:
  kubelet:
    extraConfig:
      maxPods: 250
---
apiVersion: v1alpha1
kind: ResolverConfig
nameservers:
- address: 192.168.1.1
---
apiVersion: v1alpha1
kind: UserVolumeConfig
name: data
provisioning:
  diskSelector:
    match: disk.transport == "sata" && !system_disk
  minSize: 100GiB
