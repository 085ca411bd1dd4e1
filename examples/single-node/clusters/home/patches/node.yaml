# A Talos config patch of several documents. Each is merged into the generated document of its kind and name, or added.
apiVersion: v1alpha1
kind: KubeletConfig
config:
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
