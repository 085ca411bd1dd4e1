package web

import (
	"ichor.maesh.dev/reconcile"
)

// The sizes and alarms of etcd.
var (
	etcdSizeMetric  = desc("etcd_db_size_bytes", "Size of the member's database file.", "cluster", "machine")
	etcdInUseMetric = desc("etcd_db_size_in_use_bytes", "Part of the member's database file that defragmentation does not free.", "cluster", "machine")
	etcdQuotaMetric = desc("etcd_db_quota_bytes", "Size of the member's database file at which etcd refuses writes; absent without a limit.", "cluster", "machine")
	etcdAlarmMetric = desc("etcd_alarm", "1 while etcd has the alarm and refuses writes; absent otherwise.", "cluster", "alarm")
)

func collectEtcd(out output, r reconcile.ClusterReport) {
	if r.Heartbeat == nil || r.Heartbeat.Details == nil || r.Heartbeat.Details.Etcd == nil {
		return
	}
	etcd := r.Heartbeat.Details.Etcd
	for _, alarm := range etcd.Alarms {
		out.gauge(etcdAlarmMetric, 1, r.Name, alarm)
	}
	for _, member := range etcd.Members {
		if member.DBSize == 0 {
			continue
		}
		out.gauge(etcdSizeMetric, float64(member.DBSize), r.Name, member.Machine)
		out.gauge(etcdInUseMetric, float64(member.DBSizeInUse), r.Name, member.Machine)
		if member.Quota > 0 {
			out.gauge(etcdQuotaMetric, float64(member.Quota), r.Name, member.Machine)
		}
	}
}
