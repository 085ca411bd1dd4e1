apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosCluster
metadata:
  name: staging
spec:
  id: 0c476d33bda59c65 # derived from secrets.age; ichor secrets generate prints yours
  endpoint: https://staging.k8s.example.com:6443
  # renovate: datasource=github-releases depName=siderolabs/talos
  talosVersion: v1.15.0
  # renovate: datasource=docker depName=ghcr.io/siderolabs/kubelet
  kubernetesVersion: v1.36.2
  contract: v1.13
  controlPlane:
    count: 1
  secrets:
    file: secrets.age
  install:
    image: factory.talos.dev/metal-installer/376567988ad370138ad8b2698212367b8edcb69b5fd68c80be1f2ec7d603b4ba
    disk: /dev/vda
  patches:
    all:
    - file: ../../patches/registry.yaml
    - file: ../../patches/trust.yaml
