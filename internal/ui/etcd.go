package ui

import (
	"ichor.maesh.dev/reconcile"
)

type etcdView struct {
	// Known is false if Members are only the last ones recorded.
	Known           bool
	Members         []memberRow
	Voters, Healthy int
	Quorum          int
}

type memberRow struct {
	ID, Machine, URL string
	Leader           bool
	Status           badge
}

func newEtcdView(c *reconcile.ClusterStatus) etcdView {
	if c.Etcd == nil {
		var v etcdView
		for _, m := range c.Machines {
			if m.EtcdMember != "" {
				v.Members = append(v.Members, memberRow{ID: m.EtcdMember, Machine: m.Name, URL: MachineURL(c.Name, m.Name), Status: badge{"Unknown", toneIdle}})
			}
		}
		return v
	}
	v := etcdView{Known: true}
	for _, m := range c.Etcd.Members {
		row := memberRow{ID: m.ID, Machine: m.Machine, URL: MachineURL(c.Name, m.Machine), Leader: m.Leader, Status: badge{"Unhealthy", toneBad}}
		switch {
		case m.Learner:
			row.Status = badge{"Learner", toneBusy}
		case m.Healthy:
			row.Status = badge{"Healthy", toneOK}
			v.Healthy++
		}
		if !m.Learner {
			v.Voters++
		}
		v.Members = append(v.Members, row)
	}
	v.Quorum = v.Voters/2 + 1
	return v
}

// leader returns the machine that leads etcd, or "" if that is not known.
func leader(c *reconcile.ClusterStatus) string {
	if c.Etcd != nil {
		for _, m := range c.Etcd.Members {
			if m.Leader {
				return m.Machine
			}
		}
	}
	return ""
}
