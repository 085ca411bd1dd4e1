# For every machine. The first document is merged into the machine config that Talos generates; the others are
# separate config documents.
machine:
  kubelet:
    extraConfig:
      maxPods: 200
      imageGCHighThresholdPercent: 75
      imageGCLowThresholdPercent: 60
      shutdownGracePeriod: 60s
      shutdownGracePeriodCriticalPods: 20s
  sysctls:
    net.core.somaxconn: "65535" # quoted, because sysctl values are strings
    fs.inotify.max_user_instances: "8192"
  logging:
    destinations:
    - endpoint: tcp://10.0.0.5:5170
      format: json_lines
---
apiVersion: v1alpha1
kind: KmsgLogConfig
name: remote
url: tcp://10.0.0.5:5171
---
# Reboots a machine whose kernel hangs.
apiVersion: v1alpha1
kind: WatchdogTimerConfig
device: /dev/watchdog0
timeout: 2m
