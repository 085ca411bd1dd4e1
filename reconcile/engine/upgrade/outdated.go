package upgrade

import (
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
)

// A pull or a check runs with the config that a machine has. Its failure must not fail a commit that
// is its fix, and no other change may count as that fix.

// failUnlessChanging returns a failure, or a wait while a change that may end it has yet to reach a machine.
func failUnlessChanging(d *steps.Decision, failure core.Verdict, mayEnd func(core.ConfigView) bool) steps.Result {
	for _, name := range withPendingConfig(d) {
		if mayEnd(d.In.Seen[name].Config) && !bootsWithImage(d, name) {
			r := waiting(diag.Newf("%s does not have the config in Git yet; until then, %s", name, failure.Message))
			r.NeedsConfig = true
			return r
		}
	}
	return steps.Result{Verdict: failure}
}

// failPull waits for a change only if none needs a reboot, so that a failed pull reboots nothing.
func failPull(d *steps.Decision, failure core.Verdict) steps.Result {
	for _, name := range withPendingConfig(d) {
		if d.In.Seen[name].Config.NeedsReboot {
			first := remedy.Edit("let the config go first by declaring the images that the machines run")
			return steps.Result{Verdict: failure.With(first.When("if the pull needs the new config"))}
		}
	}
	return failUnlessChanging(d, failure, func(c core.ConfigView) bool { return c.ChangesPulls })
}

func withPendingConfig(d *steps.Decision) (names []string) {
	for _, m := range d.In.Cluster.Machines {
		name := m.Metadata.Name
		seen, _ := d.In.Observed(name)
		compared := seen.Config.Active != "" && seen.Config.Wanted != ""
		if d.Eligible(name) && compared && seen.Config.Active != seen.Config.Wanted {
			names = append(names, name)
		}
	}
	return names
}

func anyChange(core.ConfigView) bool { return true }

func changesKubernetes(c core.ConfigView) bool { return c.ChangesKubernetes }
