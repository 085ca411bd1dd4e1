package model

import (
	"cmp"
	"context"
	"slices"
	"strconv"

	"ichor.maesh.dev/talos"
)

// The sizes of a database that no test has filled, and etcd's default quota.
const (
	initialDBSize  = 64 << 20
	initialDBInUse = 16 << 20
	emptyDBSize    = 20 << 10
	defaultQuota   = 2 << 30
)

// Fill grows the database file of every member to size, of which inUse is live data.
func (e *Etcd) Fill(size, inUse int64) {
	e.inUse, e.sizes = inUse, map[uint64]int64{}
	for _, member := range e.Members {
		e.sizes[member.ID] = size
	}
}

// defragment shrinks a member's file to its live data.
func (e *Etcd) defragment(id uint64) {
	if e.sizes == nil {
		e.sizes = map[uint64]int64{}
	}
	e.sizes[id] = cmp.Or(e.inUse, initialDBInUse)
}

// DBSize returns the size of the member's database file, and the part in use.
func (m *Machine) DBSize() (size, inUse int64) {
	if m.Etcd.unwritten && m.Etcd.inUse == 0 && len(m.Etcd.sizes) == 0 {
		return emptyDBSize, emptyDBSize
	}
	inUse = cmp.Or(m.Etcd.inUse, initialDBInUse)
	return max(cmp.Or(m.Etcd.sizes[m.Member], initialDBSize), inUse), inUse
}

// Quota returns the member's limit on the size of its database file.
func (m *Machine) Quota() int64 {
	if running := m.etcdConfig().Provider; running != nil && running.EtcdMemberConfig() != nil {
		for _, text := range running.EtcdMemberConfig().ExtraArgs()["quota-backend-bytes"] {
			if quota, _ := strconv.ParseInt(text, 10, 64); quota > 0 {
				return quota
			}
		}
	}
	return defaultQuota
}

// Raise activates an alarm. Like in etcd, it applies to the whole cluster and outlives its member.
func (e *Etcd) Raise(member uint64, kind string) {
	if alarm := (talos.EtcdAlarm{Member: member, Kind: kind}); !slices.Contains(e.Alarms, alarm) {
		e.Alarms = append(slices.Clone(e.Alarms), alarm)
	}
}

// checkQuota raises NOSPACE for a member that is full. Kubernetes never stops writing.
func (e *Etcd) checkQuota(c *Cluster) {
	for _, m := range c.Machines {
		if m.Etcd != e || e.inUse == 0 || !e.Has(m.Member) || !e.Alive(c, m.Member) || !e.Quorum(c) {
			continue
		}
		if size, _ := m.DBSize(); size >= m.Quota() {
			e.Raise(m.Member, "NOSPACE")
		}
	}
}

// ReadOnly reports whether an alarm makes etcd, and therefore Kubernetes, refuse writes.
func (c *Cluster) ReadOnly() bool {
	return slices.ContainsFunc(c.Etcds, func(e *Etcd) bool { return len(e.Alarms) > 0 && e.Quorum(c) })
}

func (s *Session) AlarmList(ctx context.Context) ([]talos.EtcdAlarm, error) {
	o, err := s.EtcdStatus(ctx)
	return o.Alarms, err
}

// DisarmAlarms clears every alarm, as Talos does.
func (s *Session) DisarmAlarms(ctx context.Context) error {
	return s.change(ctx, Call{Method: "EtcdAlarmDisarm", Action: "disarm-alarms"}, func(m *Machine) (func(), error) {
		if m.observeEtcd().Members == nil {
			return nil, ErrNoAnswer
		}
		return func() { m.Etcd.Alarms = nil }, nil
	})
}
