# Unit tests for 'promtool test rules', of the rule in monitoring.md.
rule_files: [planned-downtime-rules.yaml]
evaluation_interval: 1m
tests:
- name: only the rebooting machine is muted, until it returns
  interval: 1m
  input_series:
  - {series: 'ichor_cluster_health{cluster="prod",status="Healthy"}', values: '1x10'}
  - {series: 'ichor_machine_healthy{cluster="prod",machine="w-1"}', values: '1 1 0 0 0 1x5'}
  - {series: 'ichor_machine_healthy{cluster="prod",machine="w-2"}', values: '1x10'}
  alert_rule_test:
  - {alertname: IchorPlannedDowntime, eval_time: 1m}
  - alertname: IchorPlannedDowntime
    eval_time: 2m
    exp_alerts: [{exp_labels: {cluster: prod, machine: w-1, node: w-1}}]
  - {alertname: IchorPlannedDowntime, eval_time: 5m}
- name: a machine that does not return is no longer muted once the cluster is Degraded
  interval: 1m
  input_series:
  - {series: 'ichor_cluster_health{cluster="prod",status="Healthy"}', values: '1x19 0x5'}
  - {series: 'ichor_cluster_health{cluster="prod",status="Degraded"}', values: '0x19 1x5'}
  - {series: 'ichor_cluster_health{cluster="staging",status="Healthy"}', values: '1x25'}
  - {series: 'ichor_machine_healthy{cluster="prod",machine="w-1"}', values: '0x25'}
  alert_rule_test:
  - alertname: IchorPlannedDowntime
    eval_time: 19m
    exp_alerts: [{exp_labels: {cluster: prod, machine: w-1, node: w-1}}]
  - {alertname: IchorPlannedDowntime, eval_time: 20m}
- name: a status that is too old mutes nothing
  interval: 1m
  input_series:
  - {series: 'ichor_cluster_health{cluster="prod",status="Healthy"}', values: '0x5'}
  - {series: 'ichor_cluster_health{cluster="prod",status="Unknown"}', values: '1x5'}
  - {series: 'ichor_machine_healthy{cluster="prod",machine="w-1"}', values: '0x5'}
  alert_rule_test:
  - {alertname: IchorPlannedDowntime, eval_time: 5m}
- name: a machine that was deleted from Git is not muted, although it never counts as healthy
  interval: 1m
  input_series:
  - {series: 'ichor_cluster_health{cluster="prod",status="Healthy"}', values: '1x5'}
  - {series: 'ichor_machine_healthy{cluster="prod",machine="w-1"}', values: '0x5'}
  - {series: 'ichor_needs_operator{cluster="prod",kind="machine",name="w-1",reason="Unmanaged",severity="warning"}', values: '1x5'}
  alert_rule_test:
  - {alertname: IchorPlannedDowntime, eval_time: 5m}
