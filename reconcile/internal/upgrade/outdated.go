package upgrade

import (
	"ichor.maesh.dev/internal/diag"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
)

// failUnlessChanging returns a job's failure, or a wait while a config change has yet to reach a
// machine. The job ran with the old config, so it must not fail a commit that may be its fix.
func failUnlessChanging(d *steps.Decision, failure core.Verdict) steps.Result {
	for _, m := range d.In.Cluster.Machines {
		name := m.Metadata.Name
		seen, _ := d.In.Observed(name)
		if c := seen.Config; d.Eligible(name) && c.Active != "" && c.Wanted != "" && c.Active != c.Wanted {
			r := waiting(diag.Newf("%s does not have the config in Git yet; until then, %s", name, failure.Message))
			r.NeedsConfig = true
			return r
		}
	}
	return steps.Result{Verdict: failure}
}
