package soak

import (
	"context"
	"errors"
	"slices"
	"time"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/test/model"
)

const (
	// sampleInterval is how often the status is read.
	sampleInterval = 10 * time.Second
	// healthyLimit is how long one working agent may show Healthy during a fault.
	healthyLimit = time.Minute
	// handoverLimit replaces healthyLimit when agents fail. The last status takes a minute to
	// expire, and the next agent gets its own minute.
	handoverLimit = 3 * healthyLimit
)

// reports compares what users read, the stored status and the notifications, with the model. It
// must not use the product's code to decide what is down. The world's lock guards it.
type reports struct {
	w        *World
	violate  func(r rule, format string, args ...any)
	clusters []*clusterReports
	// faultFree is set if the history has no faults.
	faultFree bool
	// scripted is set if a test writes the commits.
	scripted bool
	// checked counts the cases in which each rule could have failed.
	checked map[string]int
	sampled time.Time
}

// clusterReports is what the rules remember about one cluster.
type clusterReports struct {
	*reports
	c *cluster
	// parts has the quorum, etcd's storage and each machine.
	parts   []*part
	commits []*declaration
	// observer is the agent that could observe the cluster at the last sample, or nil.
	observer *process
	// lastCutOff is the last sample at which the observer had no route to a machine.
	lastCutOff time.Time
	// status is the last one that was read.
	status *status.ClusterStatus
	readAt time.Time
	wait   silentWait
	rollouts
}

func newReports(w *World, violate func(rule, string, ...any)) *reports {
	o := &reports{w: w, violate: violate, checked: map[string]int{}}
	for _, c := range w.clusters {
		o.clusters = append(o.clusters, &clusterReports{reports: o, c: c, parts: []*part{{name: partQuorum}, {name: partEtcd}},
			rollouts: rollouts{tracks: map[*model.Machine]*track{}, survived: map[trait]bool{}, soaked: map[string]time.Duration{}}})
	}
	return o
}

// tick samples every cluster when that is due. Benchmarks and the simulator have no reports, so o may be nil.
func (o *reports) tick() {
	if o == nil {
		return
	}
	for _, v := range o.clusters {
		v.trackMachines()
	}
	if time.Since(o.sampled) < sampleInterval {
		return
	}
	o.sampled = time.Now()
	for _, v := range o.clusters {
		if v.statusDue() {
			v.status, v.readAt = v.read(), time.Now()
		}
		v.sample(v.status)
	}
}

// statusDue reports whether a rule needs a fresh status. Reading one at every sample is expensive.
func (v *clusterReports) statusDue() bool {
	return time.Since(v.readAt) >= steady || v.w.workingAgent(v.status.Lease.Holder, v.status.Revision.Applied) == nil && v.w.agentRuns() ||
		v.status.Health.Status == "Healthy" && slices.ContainsFunc(v.parts, (*part).faulty)
}

func (w *World) agentRuns() bool {
	return slices.ContainsFunc(w.hosts, func(h *host) bool { return h.process != nil && !h.process.isDead() })
}

// accepted records a call before it takes effect.
func (o *reports) accepted(p *process, t taken) {
	if o == nil {
		return
	}
	v := o.of(t.Machine.Cluster)
	v.trackCommits() // The call may end a state that no sample has seen.
	v.recordTakedown(t)
	if state := o.w.stateOf(v.c.Name); state != nil {
		v.checkCall(p, t, o.w.monitor.explains(t, state))
	}
}

// serverStore has a clock of its own, like S3, so that a reader can correct for the clock of an agent.
type serverStore struct{ objectstore.Store }

func (serverStore) Skew() time.Duration { return 0 }

// statusOf returns the status as 'ichor status' reads it.
func (w *World) statusOf(c *cluster) (*status.ClusterStatus, error) {
	reader := status.StatusReader{Store: serverStore{w.store}, History: true, Sealer: func(string) (*statefile.Sealer, error) { return c.keys.Sealer, nil }}
	status, err := reader.Read(context.Background(), []string{c.Name})
	if err != nil {
		return nil, err
	}
	return &status.Clusters[0], nil
}

// read returns the status, which is empty if it cannot be read.
func (v *clusterReports) read() *status.ClusterStatus {
	current, err := v.w.statusOf(v.c)
	if err != nil {
		if !errors.Is(err, objectstore.ErrNotFound) { // There is no state before the first pass.
			v.violate(ruleState, "cannot read the status of %s: %v", v.c.Name, err)
		}
		return &status.ClusterStatus{}
	}
	return current
}

// sample applies the rules to the status of this moment.
func (v *clusterReports) sample(status *status.ClusterStatus) {
	previous := v.observer
	v.observer = v.w.workingAgent(status.Lease.Holder, status.Revision.Applied)
	if p := v.observer; p != nil && p.only != nil && p.only != v.c {
		v.observer = nil // A run for another cluster holds the lease.
	}
	if v.observer != nil && !v.observer.host.reaches(v.c.Cluster) {
		v.lastCutOff = time.Now()
	}
	v.trackParts()
	for _, p := range v.parts {
		v.checkHealth(p, status, v.observer != nil && v.observer == previous)
		v.checkAnnounced(p)
	}
	v.sampleRollouts(status)
	v.trackCommits()
	v.checkOutcomes(status)
	v.checkWait(status)
}

// workingAgent returns the holder of the lease if it can observe and report, or else nil. It
// cannot while it is dead or frozen, has no store, or cannot fetch the applied commit.
func (w *World) workingAgent(holder, applied string) *process {
	for _, h := range w.hosts {
		p := h.process
		if p == nil || p.id != holder || h.store == "unavailable" || h.store == "hangs" || h.away != "" && !p.hasCommit(applied) {
			continue
		}
		p.mu.Lock()
		running := !p.dead && p.thaw == nil
		p.mu.Unlock()
		if running {
			return p
		}
	}
	return nil
}

// hasCommit reports whether the agent's copy of the repository has a commit.
func (p *process) hasCommit(commit string) bool {
	log := p.w.git.Log(p.newestCommit())
	return slices.ContainsFunc(log, func(r *gitsource.Revision) bool { return r.Commit == commit || commit == "" })
}

// reaches reports whether the host has a working route to every machine of a cluster.
func (h *host) reaches(c *model.Cluster) bool {
	return !slices.ContainsFunc(c.Machines, func(m *model.Machine) bool { return !h.routesTo(m) })
}

func (h *host) routesTo(m *model.Machine) bool {
	mode := h.link(m.IP).mode
	return mode != "refused" && mode != "hangs" && !h.cutOff(m)
}

// checkHealth enforces that Healthy is not shown for long during a fault.
func (v *clusterReports) checkHealth(p *part, status *status.ClusterStatus, sameAgent bool) {
	if p.faulty() && p.outage.observed > healthyLimit && p.outage.first("health") {
		v.checked["fault over a minute"]++
	}
	// The result of a finished 'ichor apply' does not expire.
	if !p.faulty() || status.Health.Status != "Healthy" || v.w.foreground != nil && v.observer == nil {
		p.healthySince = time.Time{}
		return
	}
	if p.healthySince.IsZero() {
		p.healthySince, sameAgent = time.Now(), false
	}
	if !sameAgent {
		p.agentSince = time.Now()
	}
	if (time.Since(p.agentSince) > healthyLimit || time.Since(p.healthySince) > handoverLimit) && p.outage.first("false health") {
		v.violate(ruleFalseReady, "%s has been shown as Healthy (%s) for %s, although %s %s", v.c.Name, status.Health.Message, time.Since(p.healthySince), p.name, p.outage.cause)
	}
}

// outstanding returns the reports that are still due at the end of a history.
func (o *reports) outstanding() (due []string) {
	for _, v := range o.clusters {
		due = append(due, v.unresolved()...)
		due = append(due, v.unfinished(v.read())...)
	}
	return due
}
