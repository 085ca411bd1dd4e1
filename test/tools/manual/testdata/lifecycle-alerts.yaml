# Unit tests for 'promtool test rules'. The clock starts at 0.
rule_files: [../../../../examples/agent-rules.yaml, ../../../../examples/backup-rules.yaml]
evaluation_interval: 5m
tests:
- name: a shutdown raises no alert unless it is paused or does not complete
  interval: 5m
  input_series:
  - {series: 'ichor_ready', values: '1x96'}
  - {series: 'ichor_cluster_shutdown{cluster="off",stage="stopping"}', values: '1x2 stale'}
  - {series: 'ichor_cluster_shutdown{cluster="off",stage="off"}', values: '_x3 1x87 stale'}
  - {series: 'ichor_cluster_shutdown{cluster="off",stage="returning"}', values: '_x91 1x5'}
  - {series: 'ichor_cluster_ready{cluster="off"}', values: '0x96'}
  - {series: 'ichor_machine_ready{cluster="off",machine="w-1"}', values: '0x96'}
  - {series: 'ichor_etcd_backup_ready{cluster="off",backup="hourly"}', values: '0x96'}
  - {series: 'ichor_etcd_backup_ready{cluster="off",backup="new"}', values: '0x96'}
  - {series: 'ichor_etcd_backup_last_success_timestamp_seconds{cluster="off",backup="hourly"}', values: '0x96'}
  - {series: 'ichor_etcd_backup_last_drill_timestamp_seconds{cluster="off",backup="hourly"}', values: '-172800x96'}
  # The same cluster without the shutdown series.
  - {series: 'ichor_cluster_ready{cluster="paused"}', values: '0x96'}
  - {series: 'ichor_machine_ready{cluster="paused",machine="w-1"}', values: '0x96'}
  - {series: 'ichor_etcd_backup_ready{cluster="paused",backup="hourly"}', values: '0x96'}
  - {series: 'ichor_etcd_backup_ready{cluster="paused",backup="new"}', values: '0x96'}
  - {series: 'ichor_etcd_backup_last_success_timestamp_seconds{cluster="paused",backup="hourly"}', values: '0x96'}
  - {series: 'ichor_etcd_backup_last_drill_timestamp_seconds{cluster="paused",backup="hourly"}', values: '-172800x96'}
  - {series: 'ichor_cluster_shutdown{cluster="stuck",stage="returning"}', values: '1x96'}
  - {series: 'ichor_cluster_ready{cluster="stuck"}', values: '0x96'}
  promql_expr_test:
  - expr: max by (alertname, cluster) (max_over_time(ALERTS{alertstate="firing"}[8h]))
    eval_time: 8h
    exp_samples:
    - {labels: '{alertname="IchorClusterNotReady",cluster="paused"}', value: 1}
    - {labels: '{alertname="IchorMachineNotReady",cluster="paused"}', value: 1}
    - {labels: '{alertname="IchorBackupNotReady",cluster="paused"}', value: 1}
    - {labels: '{alertname="IchorBackupNeverTaken",cluster="paused"}', value: 1}
    - {labels: '{alertname="IchorEtcdBackupStale",cluster="paused"}', value: 1}
    - {labels: '{alertname="IchorEtcdBackupNotDrilled",cluster="paused"}', value: 1}
    - {labels: '{alertname="IchorShutdownIncomplete",cluster="stuck"}', value: 1}
- name: CA expiry
  interval: 5m
  input_series:
  - {series: 'ichor_ca_expiry_timestamp_seconds{cluster="prod",ca="os"}', values: '7689600x24'} # 89 days
  - {series: 'ichor_ca_expiry_timestamp_seconds{cluster="prod",ca="kubernetes"}', values: '7862400x24'} # 91 days
  - {series: 'ichor_ca_expiry_timestamp_seconds{cluster="prod",ca="etcd"}', values: '-60x24'}
  promql_expr_test:
  - expr: max by (ca) (ALERTS{alertname="IchorCAExpiring",alertstate="firing"})
    eval_time: 2h
    exp_samples:
    - {labels: '{ca="os"}', value: 1}
    - {labels: '{ca="etcd"}', value: 1}
- name: only unexpected reasons that last ask for a person
  interval: 5m
  input_series:
  - {series: 'ichor_needs_operator{cluster="prod",kind="machine",name="w-1",reason="RolloutStopped",severity="critical",instance="a"}', values: '1x12'}
  - {series: 'ichor_needs_operator{cluster="prod",kind="machine",name="w-2",reason="NotApproved",severity="notice"}', values: '1x12'}
  - {series: 'ichor_needs_operator{cluster="prod",kind="machine",name="w-3",reason="ForeignConfig",severity="fault"}', values: '_x11 1'}
  - {series: 'ichor_needs_operator{cluster="off",kind="machine",name="w-1",reason="Unmanaged",severity="warning"}', values: '1x12'}
  - {series: 'ichor_cluster_shutdown{cluster="off",stage="off"}', values: '1x12'}
  alert_rule_test:
  - alertname: IchorNeedsOperator
    eval_time: 1h
    exp_alerts:
    - exp_labels: {cluster: prod, kind: machine, name: w-1, reason: RolloutStopped, severity: warning}
      exp_annotations:
        summary: "w-1 of prod needs a person: RolloutStopped."
        description: Ichor does not resolve this by itself. The status page and docs/reasons.md show the remedy.
