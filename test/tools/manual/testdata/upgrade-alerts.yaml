# Unit tests for 'promtool test rules'.
rule_files: [../../../../examples/agent-rules.yaml]
evaluation_interval: 1m
tests:
- interval: 1m
  input_series:
  - {series: 'ichor_ready', values: '1x240'}
  # A healthy upgrade that takes four hours.
  - {series: 'ichor_cluster_ready{cluster="healthy"}', values: '0x240'}
  - {series: 'ichor_upgrade_in_progress{cluster="healthy"}', values: '1x240'}
  - {series: 'ichor_upgrade_stopped{cluster="healthy"}', values: '0x240'}
  - {series: 'ichor_upgrade_steps{cluster="healthy",stage="Talos",state="done"}', values: '0x80 1x80 2x80'}
  - {series: 'ichor_machine_ready{cluster="healthy",machine="w-1"}', values: '0x240'}
  - {series: 'ichor_upgrade_machine_pending{cluster="healthy",machine="w-1"}', values: '1x240'}
  - {series: 'ichor_cluster_ready{cluster="stopped"}', values: '0x240'}
  - {series: 'ichor_upgrade_in_progress{cluster="stopped"}', values: '0x240'}
  - {series: 'ichor_upgrade_stopped{cluster="stopped"}', values: '1x240'}
  - {series: 'ichor_upgrade_in_progress{cluster="stalled"}', values: '1x240'}
  - {series: 'ichor_upgrade_steps{cluster="stalled",stage="Talos",state="done"}', values: '1x240'}
  - {series: 'ichor_machine_ready{cluster="stalled",machine="w-1"}', values: '0x240'}
  - {series: 'ichor_gate_error{cluster="gated",gate="db"}', values: '1x240'}
  - {series: 'ichor_gate_blocked{cluster="gated",gate="db"}', values: '0x30 1x210'}
  promql_expr_test:
  - expr: max by (alertname, cluster) (max_over_time(ALERTS{alertstate="firing"}[4h]))
    eval_time: 4h
    exp_samples:
    - {labels: '{alertname="IchorClusterNotReady",cluster="stopped"}', value: 1}
    - {labels: '{alertname="IchorUpgradeStopped",cluster="stopped"}', value: 1}
    - {labels: '{alertname="IchorUpgradeStalled",cluster="stalled"}', value: 1}
    - {labels: '{alertname="IchorMachineNotReady",cluster="stalled"}', value: 1}
    - {labels: '{alertname="IchorGateError",cluster="gated"}', value: 1}
    - {labels: '{alertname="IchorGateBlocked",cluster="gated"}', value: 1}
