package admit

import (
	"golang.org/x/mod/semver"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
)

// checkManualReboots leaves the reboot to an operator.
func checkManualReboots(d *steps.Decision, r Request) Verdict {
	name := r.Machine
	manual := d.In.Cluster.Object.Spec.Rollout.RebootPolicy() == schema.RebootsManual
	// A failing machine is rebooted only for a config that Ichor has staged as its repair.
	stagedByOthers := d.Next.Machines[name].StagedDigest == ""
	if (manual || stagedByOthers) && core.NeedsRepair(d.In, d.Next, name) {
		return stopf("it is failing (%s)", core.Unhealthy(d.In, d.Next, name)).
			With(remedy.Run("ichor node reboot %s --skip-drain", name).As("reboot it"))
	}
	if manual {
		return stopf("reboots are manual").With(remedy.Run("ichor node reboot %s", name).As("reboot it"))
	}
	return Verdict{}
}

// checkCalendar keeps a reboot within the windows and out of the freezes.
func checkCalendar(d *steps.Decision, r Request) Verdict {
	if preposition, what := CalendarWait(d, r.Machine); what != diag.None {
		return waitf("it reboots %s %s", preposition, what).With(remedy.Run("ichor node reboot %s", r.Machine).When("to reboot it now"))
	}
	return Verdict{}
}

func checkPostponed(d *steps.Decision, r Request) Verdict {
	if r.Step == SecondDrain {
		return waitIf(Postponement(d, Talos))
	}
	return waitIf(Postponement(d, r.Step))
}

// Postponement returns the policy under which no machine starts the step Talos or Kubernetes now, or diag.None.
func Postponement(d *steps.Decision, step Step) diag.Message {
	if d.In.Unlisted.EndsRun() {
		return diag.New(core.NextRunContinues)
	}
	if d.Next.Revision.Refused != nil {
		// That commit may have been meant to stop the upgrade.
		return diag.New("it is on hold because the newest commit is refused").With(remedy.Edit("correct or revert that commit"))
	}
	wait := awaitedBeforeUpgrade(d, step)
	freeze := d.In.FreezeWait(d.Next)
	if freeze == diag.None {
		return wait
	}
	if wait == diag.None {
		return diag.Newf("it waits for %s", freeze)
	}
	return diag.Newf("it waits for %s; also, %s", freeze, wait)
}

// awaitedBeforeUpgrade is Postponement without a freeze, which is always shown first.
func awaitedBeforeUpgrade(d *steps.Decision, step Step) diag.Message {
	if shared := d.In.SharedWait(d.Next); shared != diag.None {
		return shared
	}
	soak := d.In.Promotion().KubernetesWait
	if step == Talos {
		soak = d.In.Promotion().TalosWait
	}
	if soak != diag.None {
		return soak
	}
	if step == Talos && d.In.Cluster.Object.Spec.Rollout.RebootPolicy() == schema.RebootsManual {
		return diag.New("reboots are manual").With(remedy.Run("ichor node upgrade MACHINE"))
	}
	if _, window := d.In.WindowWait(d.Next); window != diag.None {
		_, window = d.In.CalendarWait(d.Next) // The next window may be during a freeze.
		return diag.Newf("it waits for %s", window).With(changeCalendar)
	}
	return diag.None
}

// CheckStart is Check with only the rules that stop every change.
func CheckStart(d *steps.Decision, r Request) Verdict { return evaluate(d, r, startRules) }

// AskToStart is CheckStart, and records an objection in the plan's waits.
func AskToStart(d *steps.Decision, r Request) Verdict {
	v := CheckStart(d, r)
	v.EndedBy = endedBy(d, r, v)
	noteWait(d, r, v)
	return v
}

// checkListed leaves a machine alone once the contract of this run has refused a call to it.
func checkListed(d *steps.Decision, r Request) Verdict {
	if d.In.Unlisted.Has(r.Machine) {
		return stopf(core.NextRunContinues)
	}
	return Verdict{}
}

// checkRunContinues lets a run that its contract is ending finish only the configs that it has sent.
func checkRunContinues(d *steps.Decision, r Request) Verdict {
	view := d.In.Seen[r.Machine].Config
	sent := view.Wanted == view.Active || view.Wanted == view.Persistent
	if d.In.Unlisted.EndsRun() && !sent {
		return stopf(core.NextRunContinues)
	}
	return Verdict{}
}

func checkGitRead(d *steps.Decision, _ Request) Verdict {
	if d.Next.Revision.Problem != diag.None {
		return waitf("Git cannot be read, so a revert would go unnoticed")
	}
	return Verdict{}
}

// checkVersionsDeclared keeps the manifests of a version that Git has reverted from reaching the whole cluster.
func checkVersionsDeclared(d *steps.Decision, _ Request) Verdict {
	if name := RendersNewerVersion(d); name != "" {
		return stopf("%s renders the manifests of a newer version than Git declares", name)
	}
	return Verdict{}
}

// RendersNewerVersion returns a control plane whose Talos or kube-proxy is ahead of Git, or "".
func RendersNewerVersion(d *steps.Decision) string {
	newer := func(running, declared string) bool { return declared != "" && semver.Compare(running, declared) > 0 }
	for _, name := range d.Wanted {
		seen := d.In.Seen[name]
		talosAhead := newer(seen.TalosVersion, seen.Config.Installer.Version)
		proxyAhead := newer(imagename.ReleaseOf(seen.Config.Images.Proxy), imagename.ReleaseOf(seen.Config.Targets.Proxy))
		if talosAhead || proxyAhead {
			return name
		}
	}
	return ""
}
