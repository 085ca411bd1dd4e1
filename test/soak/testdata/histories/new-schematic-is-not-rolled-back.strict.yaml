# A machine that fails with a new schematic and its config is not rolled back.
seed: 647474
setup: {busy: set, cloud: set, further control planes: "2", images: set, parallel workers: "4", second cluster: set, waves: set, workers: "5", zone of w-1: b, zone of w-2: b, zone of w-3: b, zone of w-4: b, zone of w-5: a, zones: set}
events:
  - do: invalid commit
    after: 41.548555834s
    with: {cluster: "1", mistake: kind}
  - do: sign reboot
    after: 22.073249573s
    with: {cluster: "1", machine: cp-1}
  - do: isolate machine
    after: 49.430021056s
    with: {cluster: "1", machine: cp-1}
  - do: kill agent
    after: 48.22064732s
    with: {calls: "40"}
  - do: clock jump
    after: 35.998752598s
    with: {by: 3m9s}
  - do: live change
    after: 25.287474445s
    with: {cluster: "1"}
  - do: sign restart
    after: 1m0.296577982s
    with: {machine: w-2}
  - do: raise versions
    after: 59.108669627s
  - do: aim
    after: 22.681579348s
    with: {changes all machines: set, dwell: set, interruptions end after: 1m9s, machines: all, on a worker: set, stage: failing config, start: broken config, stops the boot: set}
    interruptions:
      - do: manual cordon
        with: {other worker: "1", then wait: 14s}
      - do: graceful stop
        with: {calls: "9", then wait: 9s, when: at a call}
