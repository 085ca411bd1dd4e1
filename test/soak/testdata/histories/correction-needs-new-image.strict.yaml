# A correction that boots only with a new schematic passes the hold, although that image has a new version too.
seed: 810213
setup: {busy: set, images: set}
events:
  - do: aim
    after: 59.920212084s
    with: {DaemonSet update: set, by: mirror, hurt: soak.loses-driver, interruptions stay: set, machines: workers, on a worker: set, stage: held rollout, start: hurt workloads}
  - do: raise versions
    after: 42.919904138s
