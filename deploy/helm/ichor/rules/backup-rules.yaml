# Prometheus rules for etcd backups, based on an agent's /metrics. See docs/backups.md for what to do when one fires.
groups:
- name: ichor-etcd-backup
  rules:
  - alert: IchorEtcdBackupStale
    # 2.5 intervals of an hourly schedule. Adjust this for other schedules.
    expr: time() - ichor_etcd_backup_last_success_timestamp_seconds > 9000 unless on (cluster) ichor_cluster_shutdown
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: 'No snapshot of {{ $labels.cluster }} ({{ $labels.backup }}) for {{ $value | humanizeDuration }}'
      description: 'ichor status shows the cause, and ichor backup list shows the stored snapshots.'
  - alert: IchorEtcdBackupFails
    expr: increase(ichor_etcd_backup_failures_total[1h]) >= 3
    labels: {severity: warning}
    annotations:
      summary: '{{ $value | humanize }} attempts to back up {{ $labels.cluster }} ({{ $labels.backup }}) failed within an hour'
      description: 'The agent retries after five minutes. ichor status shows the last error.'
  - alert: IchorEtcdBackupNotDrilled
    # Assumes the default, daily drill.
    expr: time() - ichor_etcd_backup_last_drill_timestamp_seconds > 2 * 86400 unless on (cluster) ichor_cluster_shutdown
    for: 1h
    labels: {severity: warning}
    annotations:
      summary: 'No drill of {{ $labels.cluster }} ({{ $labels.backup }}) for {{ $value | humanizeDuration }}'
      description: 'No snapshot has been test-restored recently. Run ichor backup drill.'
  - alert: IchorEtcdBackupShrank
    expr: ichor_etcd_backup_size_bytes < 0.5 * (ichor_etcd_backup_size_bytes offset 1d)
    for: 2h
    labels: {severity: warning}
    annotations:
      summary: 'Snapshots of {{ $labels.cluster }} ({{ $labels.backup }}) are half as large as a day ago'
      description: 'This is normal after a defragmentation. Otherwise a lot of data was deleted: compare the key counts of two drills.'
  - alert: IchorEtcdBackupSlow
    expr: ichor_etcd_backup_duration_seconds > 600
    for: 2h
    labels: {severity: info}
    annotations:
      summary: 'A snapshot of {{ $labels.cluster }} ({{ $labels.backup }}) takes {{ $value | humanizeDuration }}'
  - alert: IchorEtcdBackupUnwatched
    expr: absent(ichor_etcd_backup_last_success_timestamp_seconds)
    for: 15m
    labels: {severity: critical}
    annotations:
      summary: 'No agent reports a backup of any cluster'
      description: 'The agent is down or cannot be scraped, or no backup has ever succeeded.'
