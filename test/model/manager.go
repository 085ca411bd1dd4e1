package model

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"ichor.maesh.dev/kube/workload"
)

// FlagStopsManager makes a controller manager exit once it leads. It also works in [Cluster.HurtingImages].
const FlagStopsManager = "soak-stops-manager"

// The times of Kubernetes's leader election, and the restart of a container.
const (
	leaseDuration, leaseRetry, leaseDeadline = 15 * time.Second, 2 * time.Second, 10 * time.Second
	managerRestart                           = 10 * time.Second
)

// election is the controller manager's lease. It exists only with [Cluster.Plugins].
type election struct {
	workload.Lease
	// leader is the machine whose process believes that it leads.
	leader *Machine
	// overlaps counts the leaders that were elected while the previous one still worked.
	overlaps int
}

// manager is a machine's controller manager.
type manager struct {
	// settings are those of its process, which started at started. It is down until then.
	settings string
	started  time.Time
	// exits is when a process that has lost the lease notices that.
	exits time.Time
}

// ManagerIsFatal reports whether the machine's controller manager exits once it leads.
func (m *Machine) ManagerIsFatal() bool {
	hurting := m.Cluster.HurtingImages
	return m.Active != nil && (m.Active.Has(FlagStopsManager) || hurting[m.Version] == FlagStopsManager || hurting[m.Active.Images.ControllerManager] == FlagStopsManager)
}

// Leader returns the machine whose controller manager leads, or nil.
func (c *Cluster) Leader() *Machine { return c.election.leader }

// LeaderOverlaps returns how often two controller managers have worked at once.
func (c *Cluster) LeaderOverlaps() int { return c.election.overlaps }

// FailLeaseReads makes each read of the controller manager's lease fail, unless problem is empty.
func (c *Cluster) FailLeaseReads(problem string) { c.election.Problem = problem }

// TakeManagerLease makes the machine's controller manager the leader.
func (m *Machine) TakeManagerLease() {
	e := &m.Cluster.election
	e.Lease = workload.Lease{Holder: m.managerIdentity(), Acquired: m.now(), Renewed: m.now(), Problem: e.Problem}
	e.leader = m
}

func (m *Machine) managerRuns() bool {
	return m.manager.settings != "" && !m.now().Before(m.manager.started)
}

func (m *Machine) managerIdentity() string {
	return fmt.Sprint(m.Hostname, "_", m.manager.started.Unix())
}

// mayTakeLease reports whether the controller manager is a candidate. A new process does not trust
// the times in a held lease, and watches it for a whole duration.
func (m *Machine) mayTakeLease() bool {
	if !m.managerRuns() || !m.manager.exits.IsZero() {
		return false
	}
	if !m.Serves() || m.Cluster.ReadOnly() {
		return false
	}
	return m.Cluster.election.Holder == "" || m.now().Sub(m.manager.started) >= leaseDuration
}

func (c *Cluster) electManager() {
	if !c.Plugins {
		return
	}
	e, now := &c.election, c.now()
	var candidates []*Machine
	for _, m := range c.Machines {
		m.stepManager()
		if m.mayTakeLease() {
			candidates = append(candidates, m)
		}
	}
	if m := e.leader; m != nil && e.Holder == m.managerIdentity() && m.Serves() && !c.ReadOnly() {
		e.Renewed = now
	}
	if m := e.leader; m != nil && e.Holder != m.managerIdentity() {
		m.manager.exits = cmp.Or(m.manager.exits, now.Add(leaseDeadline))
	}
	if len(candidates) == 0 || e.Holder != "" && now.Sub(e.Renewed) < leaseDuration {
		return
	}
	winner := candidates[Draw(c.seed, "election", now.Unix())%uint64(len(candidates))]
	if e.leader != nil && e.leader != winner {
		// A leader works until its next renewal has failed for the whole deadline.
		if now.Sub(e.Renewed) < leaseRetry+leaseDeadline {
			e.overlaps++
		}
		e.leader.manager.exits = cmp.Or(e.leader.manager.exits, now.Add(leaseDeadline))
	}
	winner.TakeManagerLease()
	if winner.ManagerIsFatal() {
		winner.manager.exits = now.Add(leaseRetry)
	}
}

// stepManager restarts the process after an exit, and for new settings.
func (m *Machine) stepManager() {
	settings, p := "", &m.manager
	if m.Powered && m.Stage == StageRunning && m.ControlPlane() && m.Active != nil {
		settings = fmt.Sprint(m.Boot, m.Active.Images.ControllerManager, m.Active.Has(FlagStopsManager))
	}
	switch {
	case settings != p.settings:
		*p = manager{settings: settings, started: m.now()}
	case !p.exits.IsZero() && !m.now().Before(p.exits):
		*p = manager{settings: settings, started: m.now().Add(managerRestart)}
	default:
		return
	}
	if e := &m.Cluster.election; e.leader == m {
		e.leader = nil
	}
}

// ReleaseManagerLease makes the lease expire if holder has it.
func (k Kubernetes) ReleaseManagerLease(ctx context.Context, holder string) error {
	host, _, _ := strings.Cut(holder, "_")
	return k.around(ctx, nil, Call{Method: "ReleaseManagerLease", Action: "release-lease", Note: host}, func(ctx context.Context) error {
		return k.call(ctx, "ReleaseManagerLease", func() error {
			if e := &k.Cluster.election; e.Holder == holder {
				e.Holder = workload.ExpiringHolder
				k.Cluster.Releases++
			}
			return nil
		})
	})
}
