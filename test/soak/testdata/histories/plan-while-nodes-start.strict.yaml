# A plan that is made while no Node is Ready must permit the installs.
seed: 648411
setup: {apply: set, backups: set, cloud: set, during bootstrap: set, freezes: set, further control planes: "4", images: set, parallel workers: "3", reference: set, second cluster: set, spare control planes in edge: set, waves: set, windows: set, workers: "4", zone of w-1: a, zone of w-2: a, zone of w-3: b, zone of w-4: b, zones: set}
events:
  - do: sign reboot
    after: 33.332359595s
    with: {cluster: "1", machine: w-1}
  - do: kill agent
    after: 29.447322234s
    with: {at once: set}
  - do: aim
    after: 14.253534984s
    with: {stage: reboot, start: Talos upgrade}
