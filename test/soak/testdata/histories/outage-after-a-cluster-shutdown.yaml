# A worker returns from a cluster shutdown, and fails again while another is still off. It needs an alarm.
seed: 2200019
setup: {cloud: set, freezes: set, further agents: "1", parallel workers: "2", waves: set, workers: "3"}
events:
  - do: shut down cluster
    after: 40.278094542s
    with: {before cp-1: 39s, before w-1: 11s, before w-2: 1m25s, before w-3: 56s, before w-4: 1m7s, switch on: w-1, switch on (2): w-4, switch on (3): w-3, switch on (4): w-2, switch on (5): cp-1}
  - do: service hangs
    after: 1m57s
    with: {machine: w-3}
  - do: power off
    after: 5m4s
    with: {machine: w-2}
  - do: heal agent
    after: 11m
