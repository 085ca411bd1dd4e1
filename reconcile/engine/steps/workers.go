package steps

import (
	"slices"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/kube/drain"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/health"
)

// WorkerCount has the number of approved workers, and the names of those that are unavailable.
type WorkerCount struct {
	Total                int
	Down, DownOrCordoned []string
}

// Workers counts once per decision, because every worker of a wave asks.
func (d *Decision) Workers() *WorkerCount {
	if d.counted != nil {
		return d.counted
	}
	c := &WorkerCount{Total: d.In.Aside().Approved}
	for _, m := range d.In.Cluster.Machines {
		if core.IsControlPlane(m) || !m.Spec.Approved || d.In.Record(m.Metadata.Name).Removed {
			continue
		}
		c.Total++
		name := m.Metadata.Name
		// Talos learns of an uncordon later than the API server.
		node, known := core.NodeOf(d.In, name)
		if core.Unavailable(d.In, m, !known || node.Unschedulable) {
			c.DownOrCordoned = append(c.DownOrCordoned, name)
			if core.Unavailable(d.In, m, false) {
				c.Down = append(c.Down, name)
			}
		}
	}
	d.counted = c
	return c
}

// TooManyWorkersDown checks the other workers against maxUnavailableWorkers. Before a drain,
// cordoned workers count as unavailable.
func TooManyWorkersDown(d *Decision, name string, drain bool) diag.Message {
	in, next := d.In, d.Next
	repair := core.NeedsRepair(in, next, name)
	if repair && (!drain || !AcceptsPods(in, name)) {
		return diag.None
	}
	if drain && drained(next, name) {
		return diag.None
	}
	total, down, others := d.Workers().Total, in.Aside().Down, d.Workers().Down
	if drain {
		down, others = in.Aside().DownOrCordoned, d.Workers().DownOrCordoned
	}
	// Workers that share a minor failure must not wait for each other forever.
	others = slices.DeleteFunc(slices.Clone(others), func(other string) bool { return other == name || repair && AcceptsPods(in, other) })
	down += len(others)
	limit, err := in.Cluster.Object.Spec.Rollout.MaxUnavailableWorkers.Of(total)
	if err != nil {
		return diag.New("spec.rollout.maxUnavailableWorkers: " + err.Error())
	}
	if down < limit {
		return diag.None
	}
	first := ""
	for _, other := range others {
		if first == "" || core.InWave(next, first) && !core.InWave(next, other) { // Ichor itself took a wave down.
			first = other
		}
	}
	state := "not Ready"
	remedies := []remedy.Remedy{remedy.Do("repair it"), core.Reboot(first).As("reboot it")}
	if seen, responds := in.Observed(first); !responds && core.Trying(next, first) {
		state = "unreachable"
		remedies = []remedy.Remedy{core.AwaitTry}
	} else if !responds {
		state = "unreachable"
		remedies = []remedy.Remedy{remedy.Do("start it"), core.RemoveIfDown(in, first)}
	} else if core.RunsReady(seen) {
		state = "cordoned"
		remedies = []remedy.Remedy{remedy.Run("kubectl uncordon %s", in.Hostname(first))}
	}
	return diag.Newf("%s is %s (%d of %d workers unavailable, maxUnavailableWorkers is %d)", first, state, down, total, limit).
		With(remedies...).With(remedy.Edit("raise spec.rollout.maxUnavailableWorkers"))
}

// AcceptsPods reports whether a machine runs and accepts pods, whatever else fails on it.
func AcceptsPods(in *core.Input, name string) bool {
	seen, ok := in.Observed(name)
	problems := core.Problems(seen)
	runs := !problems.Has(health.Boot) && !problems.Has(health.Kubelet) && !problems.Has(health.Node)
	return ok && runs && seen.Unschedulable != fact.Yes
}

// WorkerDown reports whether a machine is a worker that is unreachable or needs repair.
func WorkerDown(d *Decision, name string) bool {
	if m := d.In.Cluster.Machine(name); m == nil || core.IsControlPlane(m) {
		return false
	}
	_, responds := d.In.Observed(name)
	return !responds || core.NeedsRepair(d.In, d.Next, name)
}

// drained reports whether a rollout or upgrade has drained the machine, so that its reboot takes
// no further capacity from the cluster.
func drained(s *clusterstate.State, name string) bool {
	e := core.DrainOf(s.FlightOf(name))
	return e != nil && e.Drained && !(e.Cordoned && e.Lifted)
}

// waitsForMate reports whether another worker of the machine's wave is down. A disruption budget
// may block this machine's drain until that one is back. One that is long overdue does not count,
// because its repair needs the lock.
func waitsForMate(in *core.Input, name string) bool {
	overdue := in.Cluster.Object.Spec.Rollout.Drain.Limit() + core.InstallTimeout(in.Timing) + in.Timing.Return
	return core.InWave(in.State, name) && slices.ContainsFunc(in.State.Wave(), func(f clusterstate.Flight) bool {
		e := core.DrainOf(f)
		return f.Machine() != name && !core.Failed(f) && drain.Over(e) && in.Elapsed(e.Since) < overdue
	})
}
