# An upgrade must finish after a failed install on a machine whose kubelet hangs.
seed: 648200
setup: {backups: set, budgets: set, copy of the files: set, during bootstrap: set, encrypted: set, further agents: "1", parallel workers: "4", skip lone worker: set, spare control planes in prod: set, tainted: w-4, taints: set, waves: set, workers: "4"}
events:
  - do: aim
    after: 98.300290945s
    with: {broken: installer, dwell: set, interruptions end after: 2m54s, on a worker: set, stage: stopped upgrade, start: broken upgrade}
    interruptions:
      - do: manual cordon
        with: {other worker: "3", then wait: 18s}
      - do: power cut
        with: {of: machine, then wait: 16s}
  - do: service hangs
    after: 81.992552909s
    with: {machine: cp-1}
  - do: wait
    after: 128.303173750s
