# A revert must repair a machine that was paused with a dead mirror.
seed: 648007
setup: {apply: set, budgets: set, busy: set, during bootstrap: set, further agents: "1", further control planes: "2", images: set, parallel workers: "4", waves: set, workers: "5"}
events:
  - do: aim
    after: 3.43170212s
    with: {by: mirror, hurt: soak.fails-late, interruptions stay: set, machines: later workers, stage: held rollout, start: hurt workloads}
    interruptions:
      - do: pause
        with: {then wait: 8s}
  - do: change with a reboot
    after: 64.420604667s
  - do: wait
    after: 142.592102967s
