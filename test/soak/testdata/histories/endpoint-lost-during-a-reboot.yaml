# An outage of Kubernetes during a control plane's change is no lost path, so the next config waits for the window.
seed: 920407
setup: {further agents: "2", hosted: set, waves: set, windows: set, workers: "1"}
events:
  - do: change with a reboot
    after: 32.548928331s
  - do: sign removal
    after: 48.930700264s
    with: {control plane: set, machine: cp-1, then reboot: set}
  - do: Kubernetes outage
    after: 42.881416574s
  - do: aim
    after: 50.160730622s
    with: {stage: wave, start: change with a reboot}
