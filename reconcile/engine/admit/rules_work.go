package admit

import (
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/activity"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

// These rules order a step among the other work.

func checkQueue(d *steps.Decision, r Request) Verdict {
	switch partOf(r.Step) {
	case clusterstate.PartConfig:
		return waitIf(d.Queued(activity.Rollout))
	case clusterstate.PartManifests:
		return waitIf(d.Queued(activity.Manifests))
	}
	return waitIf(d.Queued(activity.Upgrade))
}

func checkOperations(d *steps.Decision, _ Request) Verdict {
	if name := d.In.QueuedOperation(); name != "" {
		return waitf("operation %s runs first", name)
	}
	return Verdict{}
}

// checkRollbacks admits nothing but the rollbacks themselves while a failed config is rolled back.
func checkRollbacks(d *steps.Decision, r Request) Verdict {
	flight := xslices.Find(d.Next.Flights, func(f clusterstate.Flight) bool { return f.Rollback != nil })
	if flight == nil {
		return Verdict{}
	}
	if paused := flight.Rollback.Machine; d.PausedItself(paused) && d.Next.FlightOf(r.Machine).Rollback == nil {
		return stopf("a config change failed on %s, which is paused", paused).With(core.Unpause, d.ContinueWithout(paused))
	}
	if partOf(r.Step) != clusterstate.PartConfig {
		return waitf("a config change is being rolled back")
	}
	if d.Next.FlightOf(r.Machine).Rollback != nil {
		if seen, _ := d.In.Observed(r.Machine); seen.Previous == nil { // An upgrade has started the rollback in this decision.
			return waitf("its previous config is being rendered")
		}
		return Verdict{}
	}
	failed := flight.Rollback.Machine
	if _, responds := d.In.Observed(failed); !responds {
		return stopf("the change failed on %s, which is unreachable", failed).
			With(remedy.Revert, remedy.Do("start that machine"), d.ContinueWithout(failed))
	}
	if flight.Rollback.Superseded {
		return waitf("%s first returns to its previous config", failed)
	}
	return stopf("the change failed on %s; the rollout is stopped", failed).With(remedy.Revert, remedy.Correct)
}

func checkRollouts(d *steps.Decision, _ Request) Verdict {
	rolling := core.FindRollout(d.Next, func(r *clusterstate.RolloutState) bool {
		if core.Advances(r) {
			return true
		}
		// A worker that is down between two attempts of its config change follows when it returns.
		return r.Stopped == diag.None && !core.DrainFailed(r) && !steps.WorkerDown(d, r.Machine)
	})
	if rolling != nil {
		return waitf("a config change is rolling out to %s", rolling.Machine)
	}
	return Verdict{}
}

// checkUpgrades lets a signed upgrade retry a stopped machine, but not pass one.
func checkUpgrades(d *steps.Decision, r Request) Verdict {
	retries := d.Next.FlightOf(r.Machine).Node != nil
	for _, f := range core.Upgrades(d.Next) {
		switch n := f.Node; {
		case n == nil:
			return waitf("waiting for the Kubernetes upgrade of %s", f.Component.Machine)
		case n.Machine == r.Machine:
		case n.Stopped == diag.None:
			return waitf("waiting for the upgrade of %s", n.Machine)
		case !retries:
			return stopf("the upgrade is stopped at %s", n.Machine).
				With(remedy.Run("ichor node upgrade %s", n.Machine).As("retry that machine first"), remedy.Revert, d.ContinueWithout(n.Machine))
		}
	}
	return Verdict{}
}

// checkConfigFirst puts a corrected config before the Kubernetes upgrade, which otherwise goes first.
func checkConfigFirst(d *steps.Decision, r Request) Verdict {
	view := d.In.Seen[r.Machine].Config
	if d.Next.Upgrade.Order == clusterstate.ConfigFirst && view.WantedSettings != view.ActiveSettings {
		return waitf("a step has failed with the previous config, so %s first gets the config in Git", r.Machine)
	}
	return Verdict{}
}
