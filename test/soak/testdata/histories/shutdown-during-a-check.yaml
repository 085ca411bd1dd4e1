# A cluster is shut down while the check waits for pods. They get a whole timeout after its return.
seed: 2600824
setup: {busy: set, promotion: set, spare control planes in prod: set, workers: "2"}
events:
  - do: live change
    after: 9.849206168s
  - do: shut down cluster
    after: 44.40457876s
    with: {interrupted: set}
  - do: aim
    after: 42.423593244s
    with: {by: sysctl, changes all machines: set, hurt: soak.crashes-pods, machines: later workers, stage: held rollout, start: hurt workloads}
  - do: shut down cluster
    after: 58.416656856s
  - do: live change
    after: 59.294577189s
    with: {cluster: "1"}
  - do: live change
    after: 55.863481113s
    with: {cluster: "1"}
