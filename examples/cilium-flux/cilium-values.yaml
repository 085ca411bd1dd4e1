# Helm values for Cilium on Talos, without kube-proxy.
kubeProxyReplacement: true
# KubePrism, the API server proxy on every machine. No Service works before Cilium runs.
k8sServiceHost: localhost
k8sServicePort: 7445
ipam: {mode: kubernetes}
# Cilium reads its config only at startup.
rollOutCiliumPods: true
# Talos mounts the cgroups itself.
cgroup: {autoMount: {enabled: false}, hostRoot: /sys/fs/cgroup}
# The chart's defaults without SYS_MODULE, which Talos does not grant to containers.
securityContext:
  capabilities:
    ciliumAgent: [CHOWN, DAC_OVERRIDE, FOWNER, IPC_LOCK, KILL, NET_ADMIN, NET_RAW, SETGID, SETUID, SYS_ADMIN, SYS_RESOURCE, SYSLOG]
    cleanCiliumState: [NET_ADMIN, SYS_ADMIN, SYS_RESOURCE]
