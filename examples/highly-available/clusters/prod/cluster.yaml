apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosCluster
metadata:
  name: prod
  labels:
    tier: production
spec:
  id: 566e5af9f2901f59 # derived from secrets.age; ichor secrets generate prints yours
  endpoint: https://10.0.0.10:6443 # the virtual IP of patches/vip.yaml
  # renovate: datasource=github-releases depName=siderolabs/talos
  talosVersion: v1.15.0
  # renovate: datasource=docker depName=ghcr.io/siderolabs/kubelet
  kubernetesVersion: v1.36.2
  contract: v1.13
  controlPlane:
    count: 3 # 4 may be approved while one is being replaced
    schedulable: false # no workloads on control planes
  secrets:
    file: secrets.age
  install:
    image: factory.talos.dev/metal-installer/376567988ad370138ad8b2698212367b8edcb69b5fd68c80be1f2ec7d603b4ba
    disk: /dev/sda
  network: # Talos's defaults
    podSubnets: [10.244.0.0/16]
    serviceSubnets: [10.96.0.0/12]
    dnsDomain: cluster.local
    cni: flannel
  patches:
    all:
    - file: patches/time.yaml
    - file: patches/hardening.yaml
    controlPlane:
    - file: patches/vip.yaml
    - file: patches/control-plane.yaml
    worker:
    - file: patches/worker-disks.yaml
    - inline: # for short patches; use a file for longer ones
        machine:
          sysctls:
            vm.max_map_count: "262144"
  rollout:
    maxUnavailableWorkers: 50% # of the workers, rounded down, at least one; control planes are updated one at a time
    drain:
      timeout: 15m
