apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosCluster
metadata:
  name: home
spec:
  id: c46ceefc99822b5d # derived from secrets.age; ichor secrets generate prints yours
  endpoint: https://192.168.1.20:6443
  # renovate: datasource=github-releases depName=siderolabs/talos
  talosVersion: v1.15.0
  # renovate: datasource=docker depName=ghcr.io/siderolabs/kubelet
  kubernetesVersion: v1.38.0
  contract: v1.15
  controlPlane:
    count: 1 # it also runs workloads, because schedulable defaults to true
  secrets:
    file: secrets.age
  install:
    image: factory.talos.dev/metal-installer/376567988ad370138ad8b2698212367b8edcb69b5fd68c80be1f2ec7d603b4ba
    disk: /dev/sda
  patches:
    all:
    - file: patches/node.yaml
