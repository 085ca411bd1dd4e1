package status

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
)

// DefaultMaxAge is how long a status stays valid without confirmation by an agent.
const DefaultMaxAge = time.Minute

// reasonUnknown replaces the reasons of a status that has expired.
const reasonUnknown = "Unknown"

// Freshness is how old a ClusterStatus is.
type Freshness struct {
	// ConfirmedAt is the last heartbeat of an agent whose passes succeeded, or else the last
	// successful pass. It is empty if neither is known, and AgeSeconds is then 0.
	ConfirmedAt string `json:"confirmedAt"`
	AgeSeconds  int64  `json:"ageSeconds"`
	// Once means that the status comes from `agent --once`. By default, it does not expire once
	// that run has ended.
	Once bool `json:"once"`
	// Stale means that the status has expired and is Unknown.
	Stale bool `json:"stale"`
	// Problem is why no agent confirms the status, if that is known.
	Problem string `json:"problem"`
	// Agentless means that 'ichor apply' manages the cluster, and is not running.
	Agentless bool `json:"agentless,omitempty"`
	// Observed means that the reader has just observed the machines itself. The rest of the status
	// dates from ConfirmedAt. Otherwise NotObserved may say why it could not.
	Observed    bool   `json:"observed,omitempty"`
	NotObserved string `json:"notObserved,omitempty"`
	// AgentDown means that the reader observed the machines for an agent whose own status has expired.
	AgentDown bool `json:"agentDown,omitempty"`
	// ByApply means that 'ichor apply' manages the cluster, whether or not it is running.
	ByApply bool `json:"-"`
	// Running means that a process renews the lease. HostsAgent means that the cluster runs its own agent.
	Running    bool `json:"-"`
	HostsAgent bool `json:"-"`
	// AgentStopped means that an agent which should run continuously no longer renews its lease.
	AgentStopped bool `json:"-"`
	// Shared means that the state is in a bucket, so that a run may start on another host.
	Shared bool `json:"-"`

	// diagnosis is Problem as data.
	diagnosis diag.Message
}

func (f *Freshness) setProblem(m diag.Message) { f.Problem, f.diagnosis = display.Split(m) }

// Stored reports whether the status is the result of a finished run, which nothing keeps current.
func (f Freshness) Stored() bool { return f.Once && !f.Running && !f.Observed && !f.Stale }

// unobservable reports whether only the reader could have observed the machines, and failed to.
func (f Freshness) unobservable() bool { return f.Agentless && f.NotObserved != "" }

// tooOld reports whether the stored status has expired. See [ClusterStatus.Expire] for maxAge.
func (f Freshness) tooOld(maxAge time.Duration) bool {
	age := time.Duration(f.AgeSeconds) * time.Second
	switch {
	case f.ConfirmedAt == "":
		return true
	case maxAge > 0:
		return age >= maxAge
	case f.unobservable():
		return true
	case f.Once && !f.Running:
		return false
	}
	return age >= DefaultMaxAge
}

// FreshnessOf returns the age of a state at the reader's time now.
func FreshnessOf(s *clusterstate.State, h statefile.Heartbeat, now time.Time) *Freshness {
	now = now.Add(-h.Skew)
	confirmed := h.ObservedAt
	if h.Current {
		confirmed = h.RenewedAt
	} else if since := readout.Of(s.Ready).Since; since.After(confirmed) && since.Before(h.RenewedAt.Add(statefile.LeaseTTL)) {
		confirmed = since // a pass changed the verdict after the progress was published
	}
	dead := h.Lease.Held && now.Sub(h.RenewedAt) > statefile.LeaseTTL
	f := &Freshness{ConfirmedAt: OptionalTime(confirmed), Once: h.Once && !dead, Running: h.Lease.Held && !dead, HostsAgent: s.AgentOn != ""}
	f.ByApply = h.Runner == statefile.RunnerApply
	f.Agentless = f.ByApply && !f.Running
	byLastingAgent := !f.ByApply && !h.Once && !h.RenewedAt.IsZero()
	f.AgentStopped = byLastingAgent && !f.Running
	if !confirmed.IsZero() {
		f.AgeSeconds = int64(max(0, now.Sub(confirmed)) / time.Second)
	}
	switch {
	case h.Lease.Problem != "":
		f.Problem = h.Lease.Problem
	case f.Agentless && !f.Once:
		f.setProblem(diag.New("the last run did not finish").With(remedy.Run("ichor apply")))
	case dead:
		f.setProblem(diag.Newf("the agent's last heartbeat was at %s", OptionalTime(h.RenewedAt)).
			With(remedy.Do("check that the agent is running and can reach the state")))
	case h.Problem != "" && h.Outdated:
		f.setProblem(diag.New("the agent is older than this ichor, and its last reconciliation failed: "+h.Problem).
			With(remedy.Do("upgrade the agent").When("if a newer ichor has written the state"), remedy.Do("see its log")))
	case h.Problem != "":
		f.Problem = "the agent's last reconciliation failed: " + h.Problem
	case f.Once:
	case !h.Lease.Held:
		f.setProblem(diag.New("no agent is running").With(remedy.Do("start the agent")))
	case !h.Current:
		f.setProblem(diag.New("the agent has not reconciled the cluster since then").With(remedy.Do("see its log if this lasts")))
	}
	return f
}

// Expire returns the status with everything Unknown if it is older than maxAge. A maxAge of zero
// means DefaultMaxAge, and no limit for the result of a finished `agent --once`. The result of 'ichor apply'
// then expires as soon as an attempt to observe the machines fails.
func (c ClusterStatus) Expire(maxAge time.Duration) ClusterStatus {
	if c.Freshness == nil || c.Freshness.Stale || c.Freshness.Observed || c.Reason == "NoCluster" || c.Reason == "Starting" {
		return c
	}
	f, limit := *c.Freshness, cmp.Or(maxAge, DefaultMaxAge)
	if !f.tooOld(maxAge) {
		return c
	}
	f.Stale, c.Freshness, c.Etcd = true, &f, nil
	c.Sync.LastReported = c.Sync.Result
	c.standstill = nil
	unknown := func(ready *bool, reason, message *string) {
		*ready, *reason, *message = false, reasonUnknown, "last reported as "+cmp.Or(*reason, reasonUnknown)
	}
	unknown(&c.Ready, &c.Reason, &c.Message)
	if !f.unobservable() {
		c.Message = fmt.Sprintf("no agent has confirmed the status within %s; %s", limit, c.Message)
	}
	c.Machines, c.Backups = slices.Clone(c.Machines), slices.Clone(c.Backups)
	for n := range c.Machines {
		m := &c.Machines[n]
		unknown(&m.Ready, &m.Reason, &m.Message)
		m.Healthy, m.Volumes = false, nil
		m.HealthUnknown = true
		m.Conditions = append([]readout.Shown{{Type: "Ready", Reason: m.Reason, Message: m.Message}}, m.otherConditions()...)
	}
	for n := range c.Backups {
		b := &c.Backups[n]
		unknown(&b.Ready, &b.Reason, &b.Message)
	}
	c.Assess()
	return c
}
