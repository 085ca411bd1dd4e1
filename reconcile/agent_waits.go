package reconcile

import (
	"slices"

	"ichor.maesh.dev/statefile"
)

// holdingGate reports whether an open gate must stay open for longer. A single run waits for that,
// because the next process would start counting again.
func (a *Agent) holdingGate() bool {
	for _, c := range a.Report().Clusters {
		if c.State == nil || c.Blocked {
			continue
		}
		for _, w := range c.State.GateWaits {
			if slices.ContainsFunc(w.Gates, func(g statefile.GateStatus) bool { return g.Message != "" && !g.OpenSince.IsZero() }) {
				return true
			}
		}
	}
	return false
}

// testingRegistry reports whether the workload check of any cluster awaits a pull, whose result only this process would know.
func (a *Agent) testingRegistry() bool {
	return slices.ContainsFunc(a.current(), func(w *worker) bool {
		r := w.report()
		if r.State == nil || r.Blocked {
			return false
		}
		return r.State.Trial != nil && w.calls.awaitsJobs()
	})
}
