groups:
- name: ichor-planned-downtime
  rules:
  - alert: IchorPlannedDowntime
    expr: |
      label_replace(max by (cluster, machine) (ichor_machine_healthy) == 0, "node", "$1", "machine", "(.+)")
      and on (cluster) ichor_cluster_health{status="Healthy"} == 1
      unless on (cluster, node) label_replace(ichor_needs_operator{kind="machine"}, "node", "$1", "name", "(.+)")
