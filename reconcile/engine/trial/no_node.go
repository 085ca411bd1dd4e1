package trial

import (
	"ichor.maesh.dev/reconcile/engine/regression"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Pods that are not created or not scheduled are on no machine. Only the count of their owner's
// working pods shows whether such a finding has become better or worse.

func hasNoNode(f clusterstate.Finding) bool { return keyOf(f).machine == "" }

// countWorking records the counts with which a newer commit is compared.
func countWorking(t *clusterstate.Trial, scene regression.Scene) {
	for n, f := range t.Findings {
		if hasNoNode(f) {
			t.Findings[n].Working = scene.Working(subjectOf(f))
		}
	}
}

// followWorking updates Finding.Working and Finding.Worsened after a comparison.
func followWorking(t *clusterstate.Trial, scene regression.Scene, f *clusterstate.Finding) {
	if !hasNoNode(*f) {
		return
	}
	working := scene.Working(subjectOf(*f))
	if f.Commit == t.Commit {
		f.Working = max(f.Working, working)
		return
	}
	f.Worsened = working < min(f.Working, scene.Owners[subjectOf(*f)].Desired)
}

// onlyScaledDown reports whether a finding has gone although no further pod works, and nothing newer was sent.
func onlyScaledDown(t *clusterstate.Trial, scene regression.Scene, f clusterstate.Finding) bool {
	if !hasNoNode(f) || f.Commit != t.Commit || reverted(f) {
		return false
	}
	desired := scene.Owners[subjectOf(f)].Desired
	return desired > 0 && desired <= f.Working
}
