# Prometheus rules for ichor agents, clusters and machines. See backup-rules.yaml for more backup alerts, and docs/output.md
# for the metrics. The rules aggregate over the agents of a failover pair, so one of them may be down.
groups:
- name: ichor-agents
  rules:
  - alert: IchorAgentGone
    expr: absent(ichor_ready)
    for: 10m
    labels: {severity: critical}
    annotations:
      summary: No ichor agent is scraped.
      description: Prometheus cannot reach any agent. The clusters keep running, but may not be reconciled or backed up. Check that an agent is running, and read its log.
  - alert: IchorShardUnattended
    expr: max by (shard) (ichor_lease_held) == 0
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: No agent manages the clusters of shard {{ $labels.shard }}.
      description: No scraped agent holds the shard's lease. Check /readyz on the agents for the cause.
  - alert: IchorNotReady
    expr: max(ichor_ready) == 0
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: No ichor agent is ready.
      description: Git or the state is unreachable. The status page and /readyz show the cause.
  - alert: IchorGitUnread
    expr: time() - max(ichor_git_last_poll_timestamp_seconds) > 1800
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: The fleet repository has been unreachable for {{ $value | humanizeDuration }}.
      description: New commits are not applied, and clusters stay on the last known revision. The status page shows the cause.
- name: ichor-clusters
  rules:
  - alert: IchorClusterNotWorkedOn
    expr: max by (cluster) (ichor_cluster_pass_whole) == 0
    for: 10m
    labels: {severity: critical}
    annotations:
      summary: Reconciliation of {{ $labels.cluster }} has stopped.
      description: The agent cannot reconcile the cluster, for example because of its state or its secrets bundle. The status page shows the cause.
  - alert: IchorPassesStopped
    expr: time() - max by (cluster) (ichor_cluster_last_pass_timestamp_seconds) > 900
    labels: {severity: warning}
    annotations:
      summary: The last successful reconciliation of {{ $labels.cluster }} was {{ $value | humanizeDuration }} ago.
      description: Reconciliation hangs or keeps failing. Check the agent's log.
  - alert: IchorClusterNotReady
    expr: max by (cluster) (ichor_cluster_ready) == 0 unless on (cluster) ichor_upgrade_in_progress == 1 unless on (cluster) ichor_cluster_shutdown
    for: 20m
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.cluster }} is not Ready."
      description: The status page shows the affected machine or etcd member, and the remedy.
  - alert: IchorNeedsOperator
    # Notices, such as a pause in Git or an unapproved machine, are deliberate.
    expr: max by (cluster, kind, name, reason) (ichor_needs_operator{severity!="notice"}) unless on (cluster) ichor_cluster_shutdown
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.name }} of {{ $labels.cluster }} needs a person: {{ $labels.reason }}."
      description: Ichor does not resolve this by itself. The status page and docs/reasons.md show the remedy.
  - alert: IchorRevisionRefused
    expr: max by (cluster) (ichor_cluster_revision_refused) == 1
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: The latest revision is rejected for {{ $labels.cluster }}.
      description: The cluster stays on the last good revision. The status page lists the findings, and `ichor validate --base` reproduces them locally.
  - alert: IchorCallWithoutEnd
    expr: max by (cluster) (ichor_cluster_call_pending) == 1
    for: 30m
    labels: {severity: warning}
    annotations:
      summary: A call to a machine of {{ $labels.cluster }} has not completed.
      description: Other changes to the cluster are blocked until it does. The status page names the machine.
  - alert: IchorMachineNotReady
    expr: max by (cluster, machine) (ichor_machine_ready) == 0 unless on (cluster, machine) ichor_upgrade_machine_pending unless on (cluster) ichor_cluster_shutdown
    for: 30m
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.machine }} of {{ $labels.cluster }} is not Ready."
      description: The status page shows the cause and the remedy.
- name: ichor-upgrades
  rules:
  - alert: IchorUpgradeStopped
    expr: max by (cluster) (ichor_upgrade_stopped) == 1
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: The upgrade of {{ $labels.cluster }} has stopped.
      description: No further machine is upgraded. `ichor status` shows the cause and the remedy.
  - alert: IchorUpgradeStalled
    expr: max by (cluster) (ichor_upgrade_in_progress) == 1 unless on (cluster) changes(ichor_upgrade_steps{state="done"}[10m]) > 0
    for: 3h
    labels: {severity: warning}
    annotations:
      summary: The upgrade of {{ $labels.cluster }} has made no progress for three hours.
      description: Run `ichor status` to see what it waits for.
  - alert: IchorGateError
    expr: max by (cluster, gate) (ichor_gate_error) == 1
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: The health gate {{ $labels.gate }} of {{ $labels.cluster }} cannot be evaluated.
      description: The gate stays closed. `ichor status` shows the error, and `ichor plan --live` tests a correction.
  - alert: IchorGateBlocked
    expr: max by (cluster, gate) (ichor_gate_blocked) == 1
    labels: {severity: warning}
    annotations:
      summary: The health gate {{ $labels.gate }} of {{ $labels.cluster }} has timed out.
      description: An upgrade, rollout or operation waits for it. `ichor status` names the objects.
- name: ichor-lifecycle
  rules:
  - alert: IchorCAExpiring
    expr: max by (cluster, ca) (ichor_ca_expiry_timestamp_seconds) - time() < 90 * 86400
    for: 1h
    labels: {severity: warning}
    annotations:
      summary: The {{ $labels.ca }} CA of {{ $labels.cluster }} expires within 90 days, or has expired.
      description: Its certificates stop working when it expires. `ichor status` shows the date. `ichor secrets rotate` replaces the Talos (os) and Kubernetes CAs.
  - alert: IchorShutdownIncomplete
    expr: max by (cluster) (ichor_cluster_shutdown{stage="returning"}) == 1
    for: 30m
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.cluster }} has not fully returned from its shutdown."
      description: The wait should have ended after 20 minutes, and it still silences the other alerts. `ichor status` shows why the operation does not advance.
- name: ichor-etcd
  rules:
  - alert: IchorEtcdNearlyFull
    expr: max by (cluster, machine) (ichor_etcd_db_size_bytes / ichor_etcd_db_quota_bytes) > 0.8
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: The etcd database on {{ $labels.machine }} of {{ $labels.cluster }} exceeds 80% of its quota.
      description: At the quota, Kubernetes stops accepting writes. Defragment it or raise the quota; `ichor status` shows how much is in use.
  - alert: IchorEtcdAlarm
    expr: max by (cluster, alarm) (ichor_etcd_alarm) == 1
    labels: {severity: critical}
    annotations:
      summary: etcd of {{ $labels.cluster }} has a {{ $labels.alarm }} alarm, so Kubernetes accepts no writes.
      description: Run `ichor status`, which prints the next step.
- name: ichor-backups
  rules:
  - alert: IchorBackupNotReady
    expr: max by (cluster, backup) (ichor_etcd_backup_ready) == 0 unless on (cluster) ichor_cluster_shutdown
    for: 15m
    labels: {severity: critical}
    annotations:
      summary: The backup {{ $labels.backup }} of {{ $labels.cluster }} is not Ready.
      description: The backup failed or is overdue, or the stored data has a problem. The status page shows the cause.
  - alert: IchorBackupNeverTaken
    expr: max by (cluster, backup) (ichor_etcd_backup_ready) unless max by (cluster, backup) (ichor_etcd_backup_last_success_timestamp_seconds) unless on (cluster) ichor_cluster_shutdown
    for: 6h
    labels: {severity: critical}
    annotations:
      summary: The backup {{ $labels.backup }} of {{ $labels.cluster }} has never produced a snapshot.
      description: The status page shows the cause.
  - alert: IchorDrillFailed
    expr: max by (cluster, backup) (ichor_etcd_backup_last_drill_passed) == 0
    labels: {severity: critical}
    annotations:
      summary: A snapshot of {{ $labels.cluster }} in {{ $labels.backup }} could not be restored.
      description: The last drill failed. The status page shows the cause, and `ichor backup drill` runs another.
