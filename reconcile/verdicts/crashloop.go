package verdicts

import (
	"slices"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/health"
)

// upgradeCrashLoops reports whether a component keeps exiting during a step of a Kubernetes upgrade.
// The step explains a restart, but not that.
func upgradeCrashLoops(d *steps.Decision, name string, seen core.Seen) bool {
	if d.Next.FlightOf(name).Component == nil {
		return false
	}
	problems := core.Problems(seen)
	if problems.Has(health.APIServer) {
		return slices.ContainsFunc(problems, func(p health.Problem) bool { return p.Component == health.APIServer && p.CrashLoop })
	}
	// The other components exit while their API server restarts, and then back off.
	fails := slices.ContainsFunc(seen.StaticPods, func(pod talos.StaticPod) bool { return pod.Current && !pod.Ready })
	return fails && core.FailingFor(d.In, d.Next, name, d.In.Timing.ComeBack/2)
}
