# Unit tests for 'promtool test rules'.
rule_files: [../../../../examples/agent-rules.yaml]
evaluation_interval: 1m
tests:
- interval: 1m
  input_series:
  - {series: 'ichor_ready', values: '1x60'}
  - {series: 'ichor_etcd_db_size_bytes{cluster="roomy",machine="cp-1"}', values: '79x60'}
  - {series: 'ichor_etcd_db_quota_bytes{cluster="roomy",machine="cp-1"}', values: '100x60'}
  - {series: 'ichor_etcd_db_size_bytes{cluster="growing",machine="cp-1"}', values: '60+0.5x60'}
  - {series: 'ichor_etcd_db_quota_bytes{cluster="growing",machine="cp-1"}', values: '100x60'}
  - {series: 'ichor_etcd_db_size_bytes{cluster="defragmented",machine="cp-1"}', values: '90x5 20x55'}
  - {series: 'ichor_etcd_db_quota_bytes{cluster="defragmented",machine="cp-1"}', values: '100x60'}
  - {series: 'ichor_etcd_db_size_bytes{cluster="unlimited",machine="cp-1"}', values: '1000x60'}
  - {series: 'ichor_etcd_alarm{cluster="full",alarm="NOSPACE"}', values: '1x60'}
  promql_expr_test:
  - expr: max by (alertname, cluster) (max_over_time(ALERTS{alertstate="firing"}[1h]))
    eval_time: 1h
    exp_samples:
    - {labels: '{alertname="IchorEtcdNearlyFull",cluster="growing"}', value: 1}
    - {labels: '{alertname="IchorEtcdAlarm",cluster="full"}', value: 1}
