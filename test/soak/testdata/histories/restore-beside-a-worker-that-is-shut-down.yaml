# A worker stays off on request during and after a restore. It needs no alarm.
seed: 2400212
setup: {backups: set, further agents: "2", images: set, parallel workers: "2", waves: set, windows: set, workers: "3", zone of w-1: b, zone of w-2: b, zone of w-3: b, zones: set}
events:
  - do: store fault
    after: 8.935375204s
    with: {fault: unavailable}
  - do: aim
    after: 7.229455814s
    with: {dwell: set, interruptions end after: 3m48s, on a worker: set, stage: try, start: live change}
    interruptions:
      - do: revert
        with: {then wait: 26s}
      - do: pause
        with: {then wait: 25s, whole cluster: set}
  - do: aim
    after: 18.077062351s
    with: {dwell: set, interruptions stay: set, on a worker: set, stage: Kubernetes step, start: Kubernetes upgrade}
    interruptions:
      - do: graceful stop
        with: {calls: "31", then wait: 7s, when: at once}
  - do: sign shutdown
    after: 33.814923973s
    with: {machine: w-3}
  - do: aim
    after: 3.802076353s
    with: {interruptions end after: 2m51s, stage: try, start: live change}
    interruptions:
      - do: revert
        with: {then wait: 26s}
  - do: sign restart
    after: 40.236945544s
    with: {machine: w-2}
  - do: sign restore
    after: 34.686704721s
    with: {newer snapshots: "1"}
  - do: aim
    after: 45.290704741s
    with: {dwell: set, interruptions stay: set, stage: Kubernetes step, start: Kubernetes upgrade}
    interruptions:
      - do: power cut
        with: {of: other worker, then wait: 31s}
      - do: graceful stop
        with: {calls: "16", then wait: 11s, when: at an intent}
