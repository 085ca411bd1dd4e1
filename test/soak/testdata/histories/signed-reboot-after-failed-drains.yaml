# A signed reboot inherits the cordon of an upgrade's failed drain. Its evictions are requested.
seed: 2400134
setup: {backups: set, budgets: set, cloud: set, freezes: set, further agents: "1", parallel workers: "3", waves: set, workers: "3", zone of w-1: a, zone of w-2: b, zone of w-3: b, zones: set}
events:
  - do: network fault
    after: 48.769930393s
    with: {fault: refused, machine: w-2}
  - do: live change
    after: 2.379380377s
  - do: kill agent
    after: 30.673608643s
    with: {agent: "1", calls: "37"}
  - do: heal agent
    after: 9.783682262s
  - do: sign removal
    after: 45.833662249s
    with: {machine: w-1}
  - do: resume or cancel
    after: 30.361744633s
    with: {resume: set}
  - do: heal agent
    after: 13.714411301s
  - do: rotate CA
    after: 25.60554857s
    with: {first: kubernetes}
  - do: store fault
    after: 49.469895919s
    with: {fault: flaky}
  - do: sign restart
    after: 47.741995647s
    with: {machine: w-2, retry instead: set}
  - do: add worker
    after: 39.886788638s
  - do: renew approval
    after: 3.265460015s
    with: {machine: w-1}
  - do: rotate CA
    after: 53.137106482s
    with: {first: kubernetes}
  - do: kill agent
    after: 20.503286863s
    with: {agent: "1", at once: set}
  - do: service hangs
    after: 20.659151923s
    with: {machine: w-2}
  - do: kill agent
    after: 5.015475599s
    with: {agent: "1", calls: "13"}
  - do: Git outage
    after: 10.359975765s
    with: {agent: "1"}
  - do: heal agent
    after: 56.088213467s
    with: {agent: "1"}
  - do: clock jump
    after: 20.590822468s
    with: {agent: "1", by: -8m59s}
  - do: aim
    after: 55.252287077s
    with: {earlier faults stop: set, on a worker: set, stage: install, start: Talos upgrade}
  - do: service hangs
    after: 45.339971623s
    with: {machine: w-2}
  - do: sign reboot
    after: 56.619158953s
    with: {machine: w-3}
  - do: kill agent
    after: 1m0.235048256s
    with: {agent: "1", calls: "49"}
  - do: store fault
    after: 54.672327258s
    with: {agent: "1", fault: flaky}
  - do: Git outage
    after: 15.72096032s
  - do: heal agent
    after: 41.84290804s
    with: {agent: "1"}
