# Breaks convergence. A pod that a full worker keeps out holds the revert, which that worker awaits.
seed: 960580
setup: {busy: set, further agents: "2", further control planes: "2", reference: set, workers: "2"}
events:
  - do: rotate CA
    after: 6.621796785s
    with: {first: kubernetes}
  - do: aim
    after: 17.856306727s
    with: {by: no room, changes all machines: set, hurt: soak.loses-driver, machines: all, on a worker: set, stage: held rollout, start: hurt workloads}
  - do: power off
    after: 50.968380722s
    with: {machine: w-2}
  - do: freeze agent
    after: 48.989037213s
    with: {calls: "1", for: 1m16s}
  - do: kill agent
    after: 24.422071135s
    with: {agent: "1", calls: "55"}
