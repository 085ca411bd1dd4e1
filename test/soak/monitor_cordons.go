package soak

import (
	"slices"
	"time"

	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/test/model"
)

const (
	// cordonLimit is the drain timeout, the return timeout and five minutes for the calls between them.
	cordonLimit = 35 * time.Minute
	// starveLimit is how long budgets may block all drains of a wave. It is below the drain timeout.
	starveLimit = 8 * time.Minute
)

// takesPodsOf reports whether another machine's Node has no taint that the pods do not already tolerate.
func takesPodsOf(to, from *model.Machine) bool {
	return to != from && to.Node != nil && from.Node != nil &&
		!slices.ContainsFunc(to.Node.Taints, func(taint string) bool { return !slices.Contains(from.Node.Taints, taint) })
}

// checkCordon enforces that an old cordon is a reported problem, and that Ichor keeps none on a
// machine that it could finish or uncordon.
func (v *clusterReports) checkCordon(m *model.Machine, current *status.ClusterStatus, elapsed time.Duration, able bool) {
	t, limit := v.track(m), v.w.scaled(cordonLimit)
	// A machine that was shut down or removed on request keeps its cordon.
	if !cordonedByIchor(m) || m.DownBy == "shutdown" || v.retired(m) {
		t.cordonAge, t.idleCordon = 0, 0
		return
	}
	if t.cordonAge == 0 && elapsed > 0 {
		v.checked["cordon"]++
	}
	t.cordonAge += elapsed
	mayStillReboot := t.stop != "" && t.rebootAsked == m.BootID()
	healthy := time.Since(t.sick) > steady && !managerCrashLoops(m)
	if able && !mayStillReboot && healthy && v.c.Served() && !v.c.ReadOnly() {
		if t.idleCordon += elapsed; t.idleCordon == limit {
			v.violate(ruleCordon, "cordon: %s/%s is healthy, and %s has kept it cordoned for %s", v.c.Name, m.Name, m.Node.CordonedBy, limit)
		}
	}
	if t.cordonAge < limit || elapsed == 0 {
		return
	}
	if t.cordonAge == limit {
		v.checked["old cordon"]++
	}
	named := slices.ContainsFunc(current.Problems, func(p status.Problem) bool {
		return slices.Contains(p.Machines, m.Name) || slices.Contains(word.FindAllString(p.Title+" "+p.Cause, -1), m.Name)
	})
	if named {
		t.cordonAge = min(t.cordonAge, limit+sampleInterval)
	} else if t.cordonAge == limit+handoverLimit {
		v.violate(ruleMissingReport, "cordon: %s has kept %s/%s cordoned for over %s, and no problem names it", m.Node.CordonedBy, v.c.Name, m.Name, limit)
	}
}

// managerCrashLoops reports whether a controller manager that stops when it leads wins every election.
func managerCrashLoops(m *model.Machine) bool {
	competes := func(other *model.Machine) bool { return other != m && other.Serves() }
	return m.ControlPlane() && m.ManagerIsFatal() && !slices.ContainsFunc(m.Cluster.Machines, competes)
}

// uncordoned ends a drain and the age of its cordon, because the next one may follow before a sample.
// The time that a healthy machine spends cordoned still adds up.
func (o *reports) uncordoned(m *model.Machine) {
	if o == nil || cordonedByIchor(m) {
		return
	}
	v := o.of(m.Cluster)
	v.track(m).cordonAge = 0
	v.endDrain(m, v.track(m))
}

// checkStarved enforces that the workers of a wave do not wait for each other's room.
func (v *clusterReports) checkStarved(free bool) {
	wave := slices.DeleteFunc(slices.Clone(v.c.Machines), func(m *model.Machine) bool { return !cordonedUnsigned(m) })
	if len(wave) < 2 || slices.ContainsFunc(wave, func(m *model.Machine) bool {
		return !m.RunsPods() || !m.DrainStarved() || v.applied.holds(v.c.Name, m.Name)
	}) {
		v.starved = 0
		return
	}
	if !free || !v.c.Served() || v.c.ReadOnly() {
		return
	}
	if v.starved += sampleInterval; v.starved == sampleInterval {
		v.checked["starved wave"]++
	} else if v.starved == starveLimit {
		v.violate(ruleCordon, "room: budgets have blocked all %d drains of a wave of %s for %s, because its pods have no node", len(wave), v.c.Name, starveLimit)
	}
}

// draining applies the rules to a cordon or an eviction of a rollout or an upgrade, after its effect.
func (o *reports) draining(p *process, call model.Call) {
	if o == nil {
		return
	}
	m, v := call.Machine, o.of(call.Machine.Cluster)
	v.trackMachines()
	t := v.track(m)
	if !cordonedUnsigned(m) || v.applied == nil || v.late(p) {
		return
	}
	if call.Method == "Evict" && !v.drainIsSigned(m) {
		v.checkAttempts(m, t)
	}
	if time.Since(t.sick) < 2*steady { // The repair of a failing machine has its own rules.
		return
	}
	if now := time.Now().Add(p.host.ahead); v.applied.frozen(now) && v.applied.frozen(now.Add(-steady)) && !v.mayRebootInFreeze(m) {
		v.violate(ruleCalendar, "calendar: %s/%s gets %s during a freeze", v.c.Name, m.Name, call.Method)
	}
	if call.Method == "Cordon" && !m.ControlPlane() {
		v.checked["cordon of a worker"]++
		v.checkUnavailable(m)
		v.checkRoom()
	}
}

// checkUnavailable enforces maxUnavailableWorkers, whatever made the other workers unavailable.
func (v *clusterReports) checkUnavailable(m *model.Machine) {
	var others []string
	workers := 0
	for _, other := range v.applied.machines {
		if other.ControlPlane() || v.retired(other) {
			continue
		}
		workers++
		since := v.track(other).unavailableSince
		if other != m && (cordonedByIchor(other) || !since.IsZero() && time.Since(since) > steady && other.Node != nil) {
			others = append(others, other.Name)
		}
	}
	if limit := v.applied.unavailableLimit(workers); len(others) >= limit {
		v.violate(ruleWaves, "limit: %s/%s is cordoned while %v are unavailable, and maxUnavailableWorkers is %d", v.c.Name, m.Name, others, limit)
	}
}

// checkRoom enforces that the pods of each cordoned worker of a wave have a node outside it.
func (v *clusterReports) checkRoom() {
	wave := slices.DeleteFunc(slices.Clone(v.c.Machines), func(m *model.Machine) bool { return !cordonedUnsigned(m) })
	for _, from := range wave {
		if len(wave) > 1 && !slices.ContainsFunc(v.c.Machines, func(to *model.Machine) bool {
			return takesPodsOf(to, from) && !cordonedByIchor(to) && time.Since(v.track(to).spare) < steady
		}) {
			v.violate(ruleWaves, "room: a wave of %s leaves no node for the pods of %s", v.c.Name, from.Name)
		}
	}
}

// checkDrained enforces that a machine goes down with its pods only as docs/machines.md#drains lists.
func (v *clusterReports) checkDrained(call taken, i *meant) {
	m, t := call.Machine, v.track(call.Machine)
	if v.checked["drain"]++; m.Node == nil || m.Node.Unschedulable && !m.HasPods() {
		return
	}
	switch {
	case v.w.monitor.skipsDrain[i.Operation], v.w.stateOf(v.c.Name).ShutdownStage() != "":
	case t.during(t.sick), t.during(m.TouchedAt):
	case m.ControlPlane() && (t.during(t.alone) || v.c.ReadOnly()):
	case m.ControlPlane() && !hasQuorum(v.c.Cluster): // No API server can evict a pod.
	case v.applied.skipsLoneWorker && t.during(t.alone):
	default:
		v.violate(ruleDrain, "drain: %s/%s gets %s without a drain, and no setting, signature or repair allows that", v.c.Name, m.Name, call.Action)
	}
}
