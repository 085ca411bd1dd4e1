package ui

import (
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/bytesize"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/clusterstate"
)

type etcdView struct {
	// Known is false if Members are only the last ones recorded.
	Known bool
	// Restoring is set while a restore has stopped the members on purpose.
	Restoring       bool
	Members         []memberRow
	Voters, Healthy int
	Quorum          int
	Alarms          []string
}

type memberRow struct {
	ID, Machine, URL string
	Leader           bool
	Status           badge
	Database         string
}

func newEtcdView(c *status.ClusterStatus) etcdView {
	if c.Etcd == nil {
		var v etcdView
		for _, m := range c.Machines {
			if m.EtcdMember != "" {
				v.Members = append(v.Members, memberRow{ID: m.EtcdMember, Machine: m.Name, URL: MachineURL(c.Name, m.Name), Status: badge{"Unknown", toneIdle}})
			}
		}
		return v
	}
	v := etcdView{Known: true, Restoring: c.Reason == "Restoring", Alarms: c.Etcd.Alarms}
	for _, m := range c.Etcd.Members {
		row := memberRow{ID: m.ID, Machine: m.Machine, URL: MachineURL(c.Name, m.Machine), Leader: m.Leader, Database: databaseSize(m), Status: badge{"Unhealthy", toneBad}}
		switch {
		case m.Learner:
			row.Status = badge{"Learner", toneBusy}
		case m.Healthy:
			row.Status = badge{"Healthy", toneOK}
			v.Healthy++
		case v.Restoring:
			row.Status = badge{"Restoring", toneBusy}
		}
		if !m.Learner {
			v.Voters++
		}
		v.Members = append(v.Members, row)
	}
	v.Quorum = v.Voters/2 + 1
	return v
}

// databaseSize returns "" if the size is not known.
func databaseSize(m clusterstate.EtcdMemberSummary) string {
	if m.DBSize == 0 {
		return ""
	}
	text := bytesize.Text(m.DBSize)
	if m.Quota > 0 {
		text += " of " + bytesize.Text(m.Quota)
	}
	return text + ", " + bytesize.Text(m.DBSizeInUse) + " in use"
}

func memberOf(c *status.ClusterStatus, machine string) *clusterstate.EtcdMemberSummary {
	if c.Etcd == nil {
		return nil
	}
	return xslices.Find(c.Etcd.Members, func(m clusterstate.EtcdMemberSummary) bool { return m.Machine == machine })
}

// holdsQuorum reports whether etcd has a quorum that it would lose without the machine. A sole
// member may go down.
func holdsQuorum(c *status.ClusterStatus, machine string) bool {
	v, m := newEtcdView(c), memberOf(c, machine)
	return m != nil && m.Healthy && !m.Learner && v.Voters > 1 && v.Healthy == v.Quorum
}

// leader returns the machine that leads etcd, or "" if that is not known.
func leader(c *status.ClusterStatus) string {
	if c.Etcd != nil {
		for _, m := range c.Etcd.Members {
			if m.Leader {
				return m.Machine
			}
		}
	}
	return ""
}
