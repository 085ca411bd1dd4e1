package reconcile

import (
	"slices"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
)

// holdingGate reports whether an open gate must stay open for longer. A single run waits for that,
// because the next process would start counting again.
func (a *Agent) holdingGate() bool {
	for _, c := range a.Report().Clusters {
		if c.State == nil || c.Blocked {
			continue
		}
		for _, w := range c.State.GateWaits {
			if slices.ContainsFunc(w.Gates, func(g clusterstate.GateStatus) bool { return g.Message != diag.None && !g.OpenSince.IsZero() }) {
				return true
			}
		}
	}
	return false
}

// testingChange reports whether the workload check of any cluster awaits a pull or a probe pod, whose result only this
// process would know.
func (a *Agent) testingChange() bool {
	return slices.ContainsFunc(a.current(), func(w *worker) bool {
		r := w.report()
		if r.State == nil || r.Blocked {
			return false
		}
		probes := slices.ContainsFunc(w.decided.Jobs, func(job core.Action) bool { return job.Kind == core.ActProbePod })
		return (probes || r.State.Trial != nil) && w.calls.awaitsJobs()
	})
}
