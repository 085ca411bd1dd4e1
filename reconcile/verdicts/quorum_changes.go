package verdicts

import (
	"slices"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/trial"
	"ichor.maesh.dev/reconcile/engine/upgrade"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
)

// changeRemedies returns how to undo the config changes that have cost etcd its quorum, so that nobody restores
// intact data. It returns nil if that cannot bring a quorum back.
func changeRemedies(d *steps.Decision, members, down []string) (remedies []remedy.Remedy) {
	expected := 0
	for _, name := range members {
		own := changeRemediesOf(d, name)
		if len(own) > 0 || !slices.Contains(down, name) {
			expected++
		}
		remedies = remedy.Merge(remedies, own)
	}
	if expected <= len(members)/2 {
		return nil
	}
	return remedies
}

// changeRemediesOf returns nil unless a rollback or a revert may still bring a member back.
func changeRemediesOf(d *steps.Decision, name string) []remedy.Remedy {
	flight := d.Next.FlightOf(name)
	seen, responds := d.In.Observed(name)
	if seen.Mode == talos.ModeMaintenance || seen.Etcd.Data == fact.No {
		return nil
	}
	switch {
	case !responds && (flight.Rollback == nil || !core.Advances(flight.Rollout)):
		return nil // No reboot of a rollback explains that.
	case flight.Rollback == nil:
		return core.Stopped(flight).Message.With(trial.UndoChange(d, name), upgrade.LeaveFailedImage(d, name)).Remedies()
	case flight.Rollout != nil && flight.Rollout.Stopped != diag.None:
		return nil // The previous config fails too, so the cause is another one.
	}
	return rollbackRemedies(d, name)
}

// rollbackRemedies returns what lets the rollback of a machine finish.
func rollbackRemedies(d *steps.Decision, name string) []remedy.Remedy {
	seen, responds := d.In.Observed(name)
	own := d.Verdicts[name].Message.Remedies()
	manual := d.In.Cluster.Object.Spec.Rollout.RebootPolicy() == schema.RebootsManual
	switch {
	case d.IsPaused(name):
		return []remedy.Remedy{core.Unpause}
	case d.In.Observes():
		return []remedy.Remedy{remedy.Edit("remove spec.mode: observe, so that the rollback of %s continues", name)}
	case responds && len(own) > 0:
		return own
	case manual && steps.HasStaged(seen):
		return []remedy.Remedy{core.Reboot(name)}
	case d.In.Foreground:
		return []remedy.Remedy{remedy.Apply.When("to finish the rollback of %s", name)}
	}
	return []remedy.Remedy{remedy.Do("wait for the rollback of %s", name)}
}
