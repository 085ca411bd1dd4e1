# A freeze that has already begun is committed during an install. The upgrade still stages its config and finishes.
seed: 2600583
setup: {apply: set, busy: set, freezes: set, images: set, skip lone worker: set, spare control planes in prod: set, tainted: w-1, taints: set, windows: set, workers: "2", zone of w-1: b, zone of w-2: b, zones: set}
events:
  - do: change with a reboot
    after: 46.41133736s
  - do: aim
    after: 2.859130511s
    with: {dwell: set, interruptions stay: set, stage: install, start: Talos upgrade}
    interruptions:
      - do: freeze
        with: {commit: change with a reboot, then wait: 16s}
      - do: freeze
        with: {commit: broken boot, machines: later workers, then wait: 25s}
