apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosCluster
metadata:
  name: prod
spec:
  id: 98f060f47913f5ff # derived from secrets.age; ichor secrets generate prints yours
  endpoint: https://10.0.0.10:6443 # the Kubernetes API
  # renovate: datasource=github-releases depName=siderolabs/talos
  talosVersion: v1.15.0
  # renovate: datasource=docker depName=ghcr.io/siderolabs/kubelet
  kubernetesVersion: v1.38.0
  contract: v1.15 # Talos version used to generate configs; upgrades do not change it
  controlPlane:
    count: 3
    schedulable: false # no workloads on control planes
  secrets:
    file: secrets.age
  install:
    disk: /dev/sda # default for all machines
  network:
    cni: none # add yours with 'ichor manifests add'
    kubeProxy: false # Cilium replaces it
  etcd:
    defragment:
      schedule: 0 3 * * 0 # UTC
  values: {link: enp1s0, gateway: 10.0.0.1}
  patches:
    controlPlane:
    - inline:
        apiVersion: v1alpha1
        kind: Layer2VIPConfig
        name: 10.0.0.10
        link: enp1s0
    worker:
    - file: patches/data-volume.yaml
    all:
    - {file: patches/network.yaml, expand: true}
    - file: patches/registry-registry.example.com.age
