apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosCluster
metadata:
  name: prod
spec:
  id: 9e8f1932af0fb0b8 # derived from secrets.age; ichor secrets generate prints yours
  endpoint: https://prod.k8s.example.com:6443
  # renovate: datasource=github-releases depName=siderolabs/talos
  talosVersion: v1.15.0
  # renovate: datasource=docker depName=ghcr.io/siderolabs/kubelet
  kubernetesVersion: v1.35.4 # staging is upgraded first
  contract: v1.13
  controlPlane:
    count: 3
  secrets:
    file: secrets.age
  install:
    image: factory.talos.dev/metal-installer/376567988ad370138ad8b2698212367b8edcb69b5fd68c80be1f2ec7d603b4ba
    disk: /dev/vda
  patches:
    all:
    - file: ../../patches/registry.yaml
    - file: ../../patches/trust.yaml
    controlPlane:
    - file: patches/oidc.yaml
  rollout:
    reboots: manual
