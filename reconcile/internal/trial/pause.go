package trial

import (
	"maps"

	"ichor.maesh.dev/reconcile/internal/regression"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/statefile"
)

// A machine that is paused after its change is excused only until the pause ends. The trial waits for it,
// but the check of the other machines ends as usual, because a pause can last for weeks.

func countPaused(d *steps.Decision, t *statefile.Trial) (n int) {
	for name := range t.Machines {
		if paused(d, name) {
			n++
		}
	}
	return n
}

// awaitsPause reports whether a changed machine is paused.
func awaitsPause(d *steps.Decision, t *statefile.Trial) bool { return countPaused(d, t) > 0 }

// onlyPaused reports whether the trial has nothing to compare until a pause ends.
func onlyPaused(d *steps.Decision, t *statefile.Trial) bool {
	return awaitsPause(d, t) && countPaused(d, t) == len(t.Machines)
}

// keepOnlyPaused ends the check of the other machines, unless a finding needs their record.
func keepOnlyPaused(d *steps.Decision, t *statefile.Trial) {
	for name := range t.Machines {
		if !paused(d, name) && len(findingsOf(t, name)) == 0 {
			delete(t.Machines, name)
		}
	}
}

// afterPauses returns the scene in which the pods of the paused machines count again.
func afterPauses(d *steps.Decision, t *statefile.Trial, scene regression.Scene) regression.Scene {
	scene.Places = maps.Clone(scene.Places)
	for node, place := range scene.Places {
		if t.Machines[place.Machine] != nil && paused(d, place.Machine) {
			place.Standing = regression.Changed
			scene.Places[node] = place
		}
	}
	return scene
}
