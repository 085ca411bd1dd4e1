package verdicts

import (
	"time"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/upgrade"
)

// noteDeclaredWaits records when a freeze, a window or another cluster can let the work continue.
func noteDeclaredWaits(d *steps.Decision) {
	waits, p := &d.Plan.Waits, d.In.Promotion()
	soaks := p.TalosWait != diag.None || p.KubernetesWait != diag.None
	waits.ForUpstream = soaks || d.Next.SharedWait != nil
	if waits.Declared || waits.ForUpstream {
		waits.NotBefore = d.In.CalendarOpens(d.Next)
	}
	if end := upgrade.EarliestSoakEnd(d); end.After(waits.NotBefore) {
		waits.NotBefore = end
	}
	if d.Next.SharedWait == nil || p.Upstream == nil {
		return
	}
	switch halt := p.Upstream.Halt; {
	case halt == nil, halt.Commit != d.In.Cluster.Commit: // This commit may end the halt.
	case halt.Until.IsZero():
		waits.ForUpstream = false
		waits.NotBefore = time.Time{}
	case halt.Until.After(waits.NotBefore):
		waits.NotBefore = halt.Until
	}
}
