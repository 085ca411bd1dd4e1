package converge

import (
	"slices"
	"strings"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/health"
)

// noWorseAfterReboot reports whether the rollout may leave a machine that failed before its reboot
// and still does. It may depend on other machines that need the same change.
func noWorseAfterReboot(r *clusterstate.RolloutState, seen core.Seen) bool {
	var before []string
	for _, key := range r.Failing {
		component, _, _ := strings.Cut(key, "@") // Revisions start again at a boot.
		before = append(before, component)
	}
	isNew := func(p health.Problem) bool { return !slices.Contains(before, p.Component) }
	return slices.Contains(before, health.Boot) || !r.WasReady && !slices.ContainsFunc(core.Problems(seen), isNew)
}

// brokenByOutdated reports whether the rollout's config has broken its machine, and Git has replaced it since.
func (f *roller) brokenByOutdated(r *clusterstate.RolloutState) bool {
	view := f.In.Seen[r.Machine].Config
	outdated := view.Active == r.Digest && view.Wanted != r.Digest
	return outdated && r.WasReady && core.NeedsRepair(f.In, f.Next, r.Machine)
}
