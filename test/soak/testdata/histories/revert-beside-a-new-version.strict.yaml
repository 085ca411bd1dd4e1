# A commit makes the API server refuse pods. Its revert must not wait for the version that was merged meanwhile.
seed: 1310026
setup: {busy: set, images: set}
events:
  - do: aim
    after: 40.286787036s
    with: {by: refused pods, hurt: soak.stops-mounts, on a worker: set, stage: held rollout, start: hurt workloads}
  - do: raise versions
    after: 43.108946622s
