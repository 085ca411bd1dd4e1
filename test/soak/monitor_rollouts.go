package soak

import (
	"slices"
	"time"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

// rollouts is what the rules about rollouts remember of a cluster. The model decides what is true.
// The state tells only what the agent claims: the commit that it applies, its work and its failures.
type rollouts struct {
	// applied is the commit that the agent applies, or nil.
	applied *declaration
	tracks  map[*model.Machine]*track
	// survived has the config lines and Talos versions that a machine has run, by role.
	survived map[trait]bool
	failures []failure
	// retries has the digests of the signed retries that have completed.
	retries map[string]bool
	// disturbed is the last time at which a fault could explain a failure.
	disturbed time.Time
	// starved is for how long budgets have blocked all drains of a wave.
	starved time.Duration
	// soaked is the longest time for which the cluster can have been healthy at each version.
	soaked map[string]time.Duration
}

// track is what the rules remember of a machine. Durations count only while an agent works.
type track struct {
	// ran has the config lines that it has survived or was installed with, and counted the last such config.
	ran     map[string]bool
	counted *model.Config
	// repair is the last config that it got, if it was failing then.
	repair *model.Config
	// installed is the version of the install in boot installedIn.
	installed   string
	installedIn int
	// fellBack is the declared version that it could not boot.
	fellBack string
	// installsSchematic is set if that install has a new schematic.
	installsSchematic bool
	// began is when the current work on it began, and stop why that has stopped.
	began time.Time
	stop  string
	// rejected is set while its config is being rolled back, or its rollout has stopped.
	rejected bool
	// beganUnder is the commit that was applied when the work began.
	beganUnder *declaration
	// sick, alone and spare are the last times at which it failed, had no node for its pods, and could take pods.
	sick, alone, spare time.Time
	// unhealthySince is zero unless it responds and is not healthy. failing is the last time at which that had lasted.
	unhealthySince, failing time.Time
	// unavailableSince is zero unless it is down or cordoned.
	unavailableSince time.Time
	// cordonAge is the age of Ichor's cordon, and idleCordon the part of it in which nothing was wrong.
	cordonAge, idleCordon time.Duration
	// rebootAsked is the last boot for whose end an intent was written.
	rebootAsked string
	// sent is the last harmful config that it got.
	sent failure
	// worked is the config that it ran, healthy, until Ichor sent it a harmful one. It is nil after any other config.
	worked *model.Config
	// rollbackDue is set if Ichor has rebooted it, healthy, into a harmful config.
	rollbackDue bool
	// unrepaired is for how long Ichor could have removed a harmful config.
	unrepaired time.Duration
	drains     drains
	hurts
}

func (v *clusterReports) track(m *model.Machine) *track {
	if v.tracks[m] == nil {
		v.tracks[m] = &track{ran: map[string]bool{}}
	}
	return v.tracks[m]
}

func cordonedByIchor(m *model.Machine) bool { return m.Node != nil && m.Node.CordonedBy != "" }

// cordonedUnsigned reports whether a rollout or an upgrade owns a machine's cordon.
func cordonedUnsigned(m *model.Machine) bool {
	return m.Node != nil && (m.Node.CordonedBy == "rollout" || m.Node.CordonedBy == "upgrade")
}

// scaled stretches a limit for slow machines.
func (w *World) scaled(d time.Duration) time.Duration { return d * time.Duration(max(1, w.slowdown)) }

// trackMachines records the facts that can change between two samples.
func (v *clusterReports) trackMachines() {
	now := time.Now()
	for _, m := range v.c.Machines {
		t := v.track(m)
		v.noteSurvival(m, t)
		v.trackHurts(m, t)
		v.trackAcceptance(m, t)
		v.trackFallback(m, t)
		if v.applied != nil && slices.Contains(v.applied.paused, m.Name) {
			t.installed = "" // A pause ends its turn as the canary.
		}
		if !m.RunsPods() || m.Hung != "" || m.Partitioned || v.c.Harm(m.Active) != "" {
			t.sick = now
		}
		if m.RunsPods() && !m.Node.Unschedulable {
			t.spare = now
		}
		t.unavailableSince = while(!m.RunsPods() || m.Node.Unschedulable, t.unavailableSince)
		if !t.began.IsZero() && !slices.ContainsFunc(v.c.Machines, func(to *model.Machine) bool { return takesPodsOf(to, m) && to.RunsPods() && !to.Node.Unschedulable }) {
			t.alone = now
		}
	}
}

// trackFailing records whether a machine responds and has been unhealthy for too long to be starting.
func (t *track) trackFailing(m *model.Machine) {
	unhealthy := machineSymptom(m).cause != "" || m.NotReady() != "" || m.Harmed()
	t.unhealthySince = while(m.Up() && unhealthy, t.unhealthySince)
	if !t.unhealthySince.IsZero() && time.Since(t.unhealthySince) >= steady {
		t.failing = time.Now()
	}
}

// needsRepair reports whether a config may be what repairs the machine, so that it need not wait.
func (t *track) needsRepair() bool { return time.Since(t.failing) < steady }

// while returns since when a condition has held, or zero.
func while(holds bool, since time.Time) time.Time {
	switch {
	case !holds:
		return time.Time{}
	case since.IsZero():
		return time.Now()
	}
	return since
}

// during reports whether something happened since shortly before the current work on the machine.
func (t *track) during(at time.Time) bool {
	began := t.began
	if began.IsZero() {
		began = time.Now()
	}
	return at.After(began.Add(-2 * steady))
}

// wrote follows the work in a state.
func (o *reports) wrote(cluster string, s *clusterstate.State) {
	if o == nil {
		return
	}
	v := o.of(o.w.cluster(cluster).Cluster)
	if n := slices.IndexFunc(v.commits, func(d *declaration) bool { return d.commit == s.Revision.Applied }); n >= 0 {
		v.applied = v.commits[n]
	}
	busy, rejected, stops := map[string]bool{}, map[string]bool{}, map[string]string{}
	for _, f := range flightsOf(s) {
		if f.Rollback != nil || f.Rollout != nil && f.Rollout.Stopped != diag.None {
			rejected[f.Machine()] = true
		}
		if busy[f.Machine()] = true; stopOf(f) != "" {
			stops[f.Machine()] = stopOf(f)
		}
	}
	for _, i := range s.Intents() {
		if m := v.c.Machine(i.Machine); m != nil && (i.Action == "reboot" || i.Action == "legacy-upgrade") {
			v.track(m).rebootAsked = i.BootID
		}
	}
	for _, op := range s.Operations {
		busy[op.Target] = busy[op.Target] || !op.Phase.Over()
	}
	v.forgetFailures()
	v.forgetDrains(s)
	v.followRetries(s)
	v.checkHolds(s)
	for _, m := range v.c.Machines {
		t := v.track(m)
		if t.began.IsZero() {
			t.beganUnder = v.applied
		}
		if t.began = while(busy[m.Name], t.began); t.stop == "" && stops[m.Name] != "" {
			v.stopped(m, t, stops[m.Name])
		}
		t.stop = stops[m.Name]
		t.rejected = rejected[m.Name]
	}
}

func (o *reports) of(c *model.Cluster) *clusterReports {
	return o.clusters[slices.IndexFunc(o.clusters, func(v *clusterReports) bool { return v.c.Cluster == c })]
}

// checkCall applies the rules to a call to Talos, before its effect. i is its intent, or nil.
func (v *clusterReports) checkCall(p *process, t taken, i *meant) {
	if v.trackMachines(); t.restore || i == nil || v.applied == nil {
		return
	}
	v.trackRemovals()
	m, signed := t.Machine, i.Operation != ""
	if signed {
		v.track(m).rollbackDue = false
		v.failures = slices.DeleteFunc(v.failures, func(f failure) bool { return f.m == m })
	}
	switch t.Action {
	case "first-config":
		v.noteFirstConfig(m, t.Config)
	case "config-try", "config-stage", "config-confirm":
		if !signed && t.Config != nil {
			v.checkConfigCanary(m, t.Config)
			v.checkRemembered(m, t.Config)
			v.checkRecovered(m, t.Config)
			v.checkStaging(p, t)
		}
	case "install", "legacy-upgrade":
		v.checkInstall(m, t.Note, signed)
	}
	if t.Action == "reboot" && !signed {
		v.checkStorage(m)
		v.noteReboot(m)
	}
	if slices.Contains([]string{"reboot", "shutdown", "legacy-upgrade"}, t.Action) {
		v.checkDrained(t, i)
	}
	if !signed {
		v.checkPromotion(t)
		v.checkSpread(t)
	}
}

// sampleRollouts applies the rules that limit a duration.
func (v *clusterReports) sampleRollouts(status *status.ClusterStatus) {
	v.noteDisturbance()
	v.countSoak()
	state := v.w.stateOf(v.c.Name)
	if v.applied == nil || state == nil {
		return
	}
	var elapsed time.Duration
	if v.observer != nil {
		elapsed = sampleInterval
	}
	// Signed work, a commit that has not arrived and an outage of Kubernetes can all hold up a rollout.
	free := v.applied == v.newest() && v.observer != nil && v.observer.host.away == "" && v.observer.host.reaches(v.c.Cluster) && state.Rotation == nil &&
		!slices.ContainsFunc(state.Operations, func(op *clusterstate.OperationState) bool { return !op.Phase.Over() })
	for _, m := range v.c.Machines {
		v.track(m).trackFailing(m)
		able := free && !v.applied.holds(v.c.Name, m.Name) && v.approved(m) && !v.retired(m)
		v.checkCordon(m, status, elapsed, able)
		v.checkRepair(m, able)
	}
	v.checkStarved(free)
}

// late reports whether a process may act on an old decision, because it was frozen or replaced.
func (v *clusterReports) late(p *process) bool {
	return time.Since(p.thawed) < steady || v.w.stateOf(v.c.Name).Writer.ID != p.id
}
