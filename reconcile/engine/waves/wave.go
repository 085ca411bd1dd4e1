// Package waves selects the workers that are changed together.
package waves

import (
	"cmp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/kube/drain"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/canary"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/healthgate"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// A wave is a group of workers that start a change together. The next wave starts when all have
// finished, so the health gates are checked while no machine is down. Without gates, a wave of full
// size is refilled instead.

// maxWave keeps the audit events of a wave's calls within what one state write may hold.
const maxWave = 100

// Wave describes the machines that may start together.
type Wave struct {
	// Change returns what a machine would get. A wave has one pool.
	Change func(*schema.TalosMachine) canary.Change
	// MayStart has the caller's conditions for all machines but the first.
	MayStart func(*schema.TalosMachine) bool
	// Drains is set if the change takes the machines down.
	Drains bool
	// Running are the flights of a wave that is being refilled.
	Running []clusterstate.Flight
}

// Next returns the first machine of a queue, which the caller has checked, and the workers
// that start with it. It is empty if that machine cannot join the running ones.
func Next(d *steps.Decision, w Wave, queue []*schema.TalosMachine) []*schema.TalosMachine {
	var running, alone []*schema.TalosMachine
	for _, f := range w.Running {
		running = append(running, d.In.Cluster.Machine(f.Machine()))
	}
	if len(running) == 0 {
		alone = queue[:1:1]
	}
	if len(d.Next.Proved) == 0 || !mayJoinWave(d, queue[0]) {
		return alone
	}
	change := w.Change(queue[0])
	size := waveSize(d, change, w)
	if size <= len(alone) {
		return alone
	}
	if d.In.RequestKubernetes(); d.In.Kubernetes == nil || d.In.Kubernetes.Problem != "" {
		return alone // The zones are unknown.
	}
	wave, zone := alone, zoneOf(d.In, slices.Concat(running, queue[:1])[0])
	joins := func(m *schema.TalosMachine) bool {
		if zoneOf(d.In, m) != zone || !mayJoinWave(d, m) {
			return false
		}
		if w.Change(m) != change || !w.MayStart(m) {
			return false
		}
		return !w.Drains || leavesRoom(d.In, slices.Concat(running, wave, []*schema.TalosMachine{m}), zone)
	}
	for n, m := range queue[len(alone):] {
		if len(wave) < size && joins(m) {
			wave = append(wave, m)
		} else if n == 0 && len(running) > 0 {
			return nil // Nobody overtakes it, so its turn comes.
		}
	}
	return wave
}

// MayRefill reports whether further workers may start beside the running ones. A drain that waits
// for a disruption budget needs the other workers to come back.
func MayRefill(d *steps.Decision, running []clusterstate.Flight) bool {
	if len(running) == 0 || len(d.Next.Proved) == 0 {
		return false
	}
	spec := d.In.GatedRollout()
	if parallel, _ := spec.ParallelWorkers.Of(d.Workers().Total); len(running) >= parallel || len(healthgate.Of(spec)) > 0 || len(running) != len(d.Next.Flights) {
		return false
	}
	return !slices.ContainsFunc(running, func(f clusterstate.Flight) bool { return !onCourse(d, f) })
}

// onCourse reports whether a worker's flight advances without any sign of trouble.
func onCourse(d *steps.Decision, f clusterstate.Flight) bool {
	name := f.Machine()
	if m := d.In.Cluster.Machine(name); m == nil || !goesInWaves(d, m) {
		return false
	}
	if core.Failed(f) || missing(d, f) || core.NeedsRepair(d.In, d.Next, name) {
		return false
	}
	awaitsRetry := f.Rollout != nil && !core.Advances(f.Rollout)
	awaitsDrain := f.Node != nil && f.Node.Evacuation == nil
	if awaitsRetry || awaitsDrain {
		return false
	}
	return !drainsSlowly(d.In, core.DrainOf(f)) && !heldByBudget(d.In, f)
}

// drainsSlowly reports whether a drain, which may be nil, takes longer than usual.
func drainsSlowly(in *core.Input, e *clusterstate.Evacuation) bool {
	return e != nil && !drain.Over(e) && in.Elapsed(e.Since) >= in.Timing.Patience
}

// missing reports whether a machine in flight does not respond, and no recent reboot explains that.
func missing(d *steps.Decision, f clusterstate.Flight) bool {
	if _, responds := d.In.Observed(f.Machine()); responds {
		return false
	}
	switch {
	case f.Node != nil && f.Node.Phase == clusterstate.UpgradeReboot:
		return d.In.Elapsed(f.Node.Since) >= d.In.Timing.ComeBack
	case f.Rollout != nil && f.Rollout.Phase == clusterstate.PhaseReboot:
		return d.In.Elapsed(f.Rollout.Since) >= d.In.Timing.ComeBack
	}
	return true
}

// leavesRoom reports whether each worker's pods have a machine in their zone outside the wave.
// Their volumes may not be able to leave the zone.
func leavesRoom(in *core.Input, wave []*schema.TalosMachine, zone string) bool {
	var outside []kube.Node
	for _, m := range in.Cluster.Machines {
		if !slices.Contains(wave, m) && (core.TakesPods(in, m) || justUncordoned(in, m)) && zoneOf(in, m) == zone {
			outside = append(outside, steps.NodeOf(in, m))
		}
	}
	return !slices.ContainsFunc(wave, func(m *schema.TalosMachine) bool {
		from := steps.NodeOf(in, m)
		return !slices.ContainsFunc(outside, func(to kube.Node) bool { return to.HasRoomFor(from) })
	})
}

// justUncordoned reports a healthy worker whose uncordon the API server shows, but Talos does not yet.
func justUncordoned(in *core.Input, m *schema.TalosMachine) bool {
	node, known := core.NodeOf(in, m.Metadata.Name)
	return known && !node.Unschedulable && node.Ready == fact.Yes && !core.IsControlPlane(m) && !core.Unavailable(in, m, false)
}

// waveSize returns how many workers may start. One more than have finished doubles a wave each time.
func waveSize(d *steps.Decision, c canary.Change, w Wave) int {
	spec, proved := d.In.GatedRollout(), d.Next.Proved[string(c)]
	// Storage rebuilds its replicas after each reboot, and its gates judge one machine at a time.
	storage := healthgate.HasStorage(spec) || d.In.Gates.Storage.Unknown(d.In.Cluster.Object)
	if proved == 0 || len(d.Next.Wave()) > len(w.Running) || storage && w.Drains {
		return 0
	}
	workers := d.Workers()
	parallel, _ := spec.ParallelWorkers.Of(workers.Total) // An invalid limit is 0.
	unavailable, _ := spec.MaxUnavailableWorkers.Of(workers.Total)
	for _, name := range workers.DownOrCordoned {
		if !slices.ContainsFunc(w.Running, func(f clusterstate.Flight) bool { return f.Machine() == name }) {
			unavailable--
		}
	}
	full := min(parallel, unavailable, maxWave)
	if len(w.Running) > 0 && proved+1 < full {
		return 0
	}
	return min(proved+1, full) - len(w.Running)
}

// goesInWaves is false for the machines that always go alone.
func goesInWaves(d *steps.Decision, m *schema.TalosMachine) bool {
	return !core.IsControlPlane(m) && !d.Etcd.Holds(m.Metadata.Name) && m.Metadata.Name != d.Next.AgentOn
}

func mayJoinWave(d *steps.Decision, m *schema.TalosMachine) bool {
	return goesInWaves(d, m) && !core.Unavailable(d.In, m, true) && core.Unhealthy(d.In, d.Next, m.Metadata.Name) == ""
}

// zoneOf prefers the Node's label, which a cloud controller may have set. A forecast has only the config.
func zoneOf(in *core.Input, m *schema.TalosMachine) string {
	node, _ := core.NodeOf(in, m.Metadata.Name)
	for _, entry := range node.Metadata {
		if zone, found := strings.CutPrefix(entry, corev1.LabelTopologyZone+"="); found {
			return zone
		}
	}
	zone := m.Spec.Labels[corev1.LabelTopologyZone]
	if active := in.Seen[m.Metadata.Name].Active; active != nil && active.K8sNodeConfig() != nil {
		zone = cmp.Or(zone, active.K8sNodeConfig().Labels()[corev1.LabelTopologyZone])
	}
	return zone
}

// NewDrain returns the record of a drain that starts without checking the gates again, because
// the first machine of its wave has just passed them.
func NewDrain(d *steps.Decision, owner string) *clusterstate.Evacuation {
	return &clusterstate.Evacuation{Owner: owner, Since: d.In.Timestamp()}
}

// Together returns the result that plans one call for each of some flights of a wave. The calls of
// a wave of one block all other work until they are resolved.
func Together(d *steps.Decision, holder string, wave []clusterstate.Flight, calls []core.Action) steps.Result {
	for n := range calls {
		calls[n].InWave = calls[n].InWave || len(calls) > 1 || core.InWave(d.Next, calls[n].Machine) || core.InWave(d.In.State, calls[n].Machine)
	}
	if l := d.Next.Lock; len(wave) > 1 && l != nil && l.Holder == holder {
		l.Reason = diag.New("a wave of " + plural.Of(len(wave), "worker", "workers"))
	}
	return steps.Calls(calls)
}
