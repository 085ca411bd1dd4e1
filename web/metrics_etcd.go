package web

import (
	"github.com/prometheus/client_golang/prometheus"

	"ichor.maesh.dev/reconcile"
)

// etcdMetrics are the sizes and alarms of etcd.
type etcdMetrics struct {
	size, inUse, quota, alarm *prometheus.Desc
}

func newEtcdMetrics(desc func(name, help string, labels ...string) *prometheus.Desc) etcdMetrics {
	return etcdMetrics{
		size:  desc("etcd_db_size_bytes", "Size of the member's database file.", "cluster", "machine"),
		inUse: desc("etcd_db_size_in_use_bytes", "Part of the member's database file that defragmentation does not free.", "cluster", "machine"),
		quota: desc("etcd_db_quota_bytes", "Size of the member's database file at which etcd refuses writes; absent without a limit.", "cluster", "machine"),
		alarm: desc("etcd_alarm", "1 while etcd has the alarm and refuses writes; absent otherwise.", "cluster", "alarm"),
	}
}

func (m etcdMetrics) collect(out output, r reconcile.ClusterReport) {
	if r.Heartbeat == nil || r.Heartbeat.Details == nil || r.Heartbeat.Details.Etcd == nil {
		return
	}
	etcd := r.Heartbeat.Details.Etcd
	for _, alarm := range etcd.Alarms {
		out.gauge(m.alarm, 1, r.Name, alarm)
	}
	for _, member := range etcd.Members {
		if member.DBSize == 0 {
			continue
		}
		out.gauge(m.size, float64(member.DBSize), r.Name, member.Machine)
		out.gauge(m.inUse, float64(member.DBSizeInUse), r.Name, member.Machine)
		if member.Quota > 0 {
			out.gauge(m.quota, float64(member.Quota), r.Name, member.Machine)
		}
	}
}
