package converge

import (
	"slices"
	"strings"

	"ichor.maesh.dev/internal/health"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/reconcile/internal/trial"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// noWorseAfterReboot reports whether the rollout may leave a machine that failed before its reboot
// and still does. It may depend on other machines that need the same change.
func noWorseAfterReboot(r *statefile.RolloutState, seen core.Seen) bool {
	var before []string
	for key := range strings.SplitSeq(r.Failing, ",") {
		component, _, _ := strings.Cut(key, "@") // Revisions start again at a boot.
		before = append(before, component)
	}
	isNew := func(p health.Problem) bool { return !slices.Contains(before, p.Component) }
	return slices.Contains(before, health.Boot) || !r.WasReady && !slices.ContainsFunc(core.Problems(seen), isNew)
}

// otherNeedsRepair reports whether a machine other than name awaits a config that may repair it, or the
// workloads that hold name.
func otherNeedsRepair(d *steps.Decision, name string) bool {
	held := !trial.Passes(d, name, trial.ConfigPart)
	return slices.ContainsFunc(d.In.Cluster.Machines, func(m *schema.TalosMachine) bool {
		other := m.Metadata.Name
		seen, _ := d.In.Observed(other)
		awaitsChange := d.Eligible(other) && seen.Config.Active != seen.Config.Wanted
		repairs := core.NeedsRepair(d.In, d.Next, other) || held && trial.MayRepair(d, other, trial.ConfigPart)
		return other != name && awaitsChange && repairs
	})
}

// brokenByOutdated reports whether the rollout's config has broken its machine, and Git has replaced it since.
func (f *roller) brokenByOutdated(r *statefile.RolloutState) bool {
	view := f.In.Seen[r.Machine].Config
	outdated := view.Active == r.Digest && view.Wanted != r.Digest
	return outdated && r.WasReady && core.NeedsRepair(f.In, f.Next, r.Machine)
}
