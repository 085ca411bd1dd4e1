# A revert must reach a worker with an older fault, although another one changed last.
seed: 643097
setup: {busy: set, freezes: set, further agents: "1", further control planes: "4", lasting faults: set, reference: set, workers: "2"}
events:
  - do: kill agent
    after: 38.422824287s
    with: {calls: "51"}
  - do: aim
    after: 15.906184088s
    with: {by: sysctl, hurt: soak.stops-mounts, interruptions end after: 4m59s, machines: workers, on a worker: set, stage: held rollout, start: hurt workloads}
    interruptions:
      - do: power cut
        with: {of: cluster, then wait: 1s}
  - do: drift
    after: 9.010597001s
    with: {machine: cp-2}
  - do: freeze agent
    after: 30.347630894s
    with: {agent: "1", at once: set, for: 1m22s}
  - do: freeze agent
    after: 29.48001049s
    with: {agent: "1", at once: set, for: 4s}
  - do: change with a reboot
    after: 15.87987215s
  - do: live change
    after: 16.317448787s
  - do: sign shutdown
    after: 56.100927884s
    with: {machine: cp-4}
  - do: resume or cancel
    after: 56.953583853s
    with: {resume: set}
  - do: resume or cancel
    after: 50.88688276s
    with: {resume: set}
  - do: sign reboot
    after: 22.8629232s
    with: {machine: w-1}
  - do: network fault
    after: 37.816043537s
    with: {agent: "1", fault: refused, machine: w-2}
  - do: raise versions
    after: 40.743372268s
