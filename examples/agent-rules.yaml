# Prometheus rules for ichor agents, their clusters and machines; backup-rules.yaml has more for backups. docs/web.md says
# what each metric is. What two agents of a fail-over pair tell is taken together, so that one of them may be down.
groups:
- name: ichor-agents
  rules:
  - alert: IchorAgentGone
    expr: absent(ichor_ready)
    for: 10m
    labels: {severity: critical}
    annotations:
      summary: No ichor agent is scraped.
      description: No agent answers Prometheus, so nothing watches the clusters and no backup is taken. The clusters run on as they are. Look whether an agent runs, and at its log.
  - alert: IchorShardUnattended
    expr: max by (shard) (ichor_lease_held) == 0
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: Nobody works for the clusters of shard {{ $labels.shard }}.
      description: No agent that is scraped holds the lease of the shard. Their /readyz says what keeps them from it.
  - alert: IchorNotReady
    expr: max(ichor_ready) == 0
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: No ichor agent can do its work.
      description: Git or the state can't be reached. The status page and /readyz say which, and why.
  - alert: IchorGitUnread
    expr: time() - max(ichor_git_last_poll_timestamp_seconds) > 1800
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: The fleet repository has not answered for {{ $value | humanizeDuration }}.
      description: Changes don't arrive, and clusters stay on what is known. The status page says why.
- name: ichor-clusters
  rules:
  - alert: IchorClusterNotWorkedOn
    expr: max by (cluster) (ichor_cluster_pass_whole) == 0
    for: 10m
    labels: {severity: critical}
    annotations:
      summary: Nothing is done for {{ $labels.cluster }}.
      description: Something keeps the agent from its passes over the cluster, such as its state or its secrets bundle. The status page says what.
  - alert: IchorPassesStopped
    expr: time() - max by (cluster) (ichor_cluster_last_pass_timestamp_seconds) > 900
    labels: {severity: warning}
    annotations:
      summary: The last whole pass over {{ $labels.cluster }} was {{ $value | humanizeDuration }} ago.
      description: A pass hangs, or ends early each time. The agent's log says where.
  - alert: IchorClusterNotReady
    expr: max by (cluster) (ichor_cluster_ready) == 0 unless on (cluster) ichor_upgrade_in_progress == 1
    for: 20m
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.cluster }} is not Ready."
      description: The status page names the machine or the member, and the way out.
  - alert: IchorRevisionRefused
    expr: max by (cluster) (ichor_cluster_revision_refused) == 1
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: The newest revision is refused for {{ $labels.cluster }}.
      description: The cluster stays on the last good one. The findings stand on the status page; `ichor validate --base` shows the same on your desk.
  - alert: IchorCallWithoutEnd
    expr: max by (cluster) (ichor_cluster_call_pending) == 1
    for: 30m
    labels: {severity: warning}
    annotations:
      summary: A call to a machine of {{ $labels.cluster }} has not come to an end.
      description: Nothing else is done to the cluster meanwhile. The status page names the machine.
  - alert: IchorMachineNotReady
    expr: max by (cluster, machine) (ichor_machine_ready) == 0 unless on (cluster, machine) ichor_upgrade_machine_pending
    for: 30m
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.machine }} of {{ $labels.cluster }} is not Ready."
      description: The status page says why, and what to do.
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
- name: ichor-backups
  rules:
  - alert: IchorBackupNotReady
    expr: max by (cluster, backup) (ichor_etcd_backup_ready) == 0
    for: 15m
    labels: {severity: critical}
    annotations:
      summary: The backup {{ $labels.backup }} of {{ $labels.cluster }} is not Ready.
      description: It failed, is too old, or something is wrong with what is stored. The status page says which.
  - alert: IchorBackupNeverTaken
    expr: max by (cluster, backup) (ichor_etcd_backup_ready) unless max by (cluster, backup) (ichor_etcd_backup_last_success_timestamp_seconds)
    for: 6h
    labels: {severity: critical}
    annotations:
      summary: The backup {{ $labels.backup }} of {{ $labels.cluster }} has never brought a snapshot.
      description: The status page says what keeps it from that.
  - alert: IchorDrillFailed
    expr: max by (cluster, backup) (ichor_etcd_backup_last_drill_passed) == 0
    labels: {severity: critical}
    annotations:
      summary: A snapshot of {{ $labels.cluster }} in {{ $labels.backup }} could not be restored.
      description: The last drill failed. The status page says why; `ichor backup drill` tries another.
