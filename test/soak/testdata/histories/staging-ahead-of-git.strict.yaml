# A reverted upgrade leaves one machine of staging ahead. Its follower continues once Git declares that version.
seed: 920892
setup: {busy: set, cloud: set, further agents: "2", promotion: set, spare control planes in edge: set, workers: "2", zone of w-1: b, zone of w-2: b, zones: set}
events:
  - do: raise versions
    after: 52.249719526s
  - do: live change
    after: 9.691479706s
  - do: store fault
    after: 48.372342233s
    with: {fault: flaky}
  - do: revert versions
    after: 14.672705491s
    with: {cluster: "1"}
  - do: renew approval
    after: 12.775153917s
    with: {cluster: "1", machine: w-1}
  - do: revert versions
    after: 58.437363754s
  - do: aim
    after: 1m1.204600973s
    with: {earlier faults stop: set, stage: reboot, start: Talos upgrade}
  - do: kill agent
    after: 29.237322517s
    with: {at once: set}
  - do: lose answers
    after: 12.621561587s
    with: {agent: "2", calls: "1", cluster: "1", machine: cp-1}
