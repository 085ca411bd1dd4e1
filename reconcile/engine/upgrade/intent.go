package upgrade

import (
	"cmp"

	"ichor.maesh.dev/internal/text/duration"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/canary"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/render"
)

// FactBeforeInstall marks a reboot that starts no new image.
const FactBeforeInstall = "beforeInstall"

// KeepsLock is true because an upgrade releases the lock itself, when it is no longer Active.
func KeepsLock(*clusterstate.State, clusterstate.Intent, steps.Outcome) bool { return true }

// RecordIntent makes the changes that are stored together with an upgrade's intent.
func RecordIntent(s *clusterstate.State, a core.Action, intent clusterstate.Intent) {
	n := s.FlightOf(intent.Machine).Node
	switch kind := core.ActionKind(intent.Action); kind {
	case core.ActForfeit:
		n.Forfeited = true
	case core.ActStage:
		canary.RecordStaged(s, a)
		canary.RecordUnproved(s, a, a.Facts["active"])
	case core.ActInstall, core.ActLegacyUpgrade:
		s.Machines[n.Machine].InstalledOn = intent.BootID
		s.Machines[n.Machine].DefaultEntry = nil
		if !n.Reinstall {
			s.Machines[n.Machine].DefaultEntry = entryOf(n)
		}
		n.Installs++
		n.Phase = clusterstate.UpgradeInstalling
		n.Since = intent.At
		n.BootID = intent.BootID
		if kind == core.ActLegacyUpgrade {
			n.Phase = clusterstate.UpgradeReboot
		}
	case core.ActReboot:
		n.Phase = clusterstate.UpgradeReboot
		n.Since = intent.At
	}
}

// Resolvers find the outcome of an upgrade's calls. A refused call does not reach them.
var Resolvers = map[core.ActionKind]func(*steps.Decision, clusterstate.Intent) steps.Outcome{
	core.ActForfeit:       resolveForfeit,
	core.ActStage:         resolveStage,
	core.ActInstall:       resolveInstall,
	core.ActLegacyUpgrade: resolveLegacyUpgrade,
	core.ActReboot:        resolveReboot,
	core.ActSetImage:      resolveSetImage,
}

// Resolve finds the outcome of an upgrade's intent and updates the next state.
func Resolve(d *steps.Decision, intent clusterstate.Intent) steps.Outcome {
	resolver := Resolvers[core.ActionKind(intent.Action)]
	switch f := d.Next.FlightOf(intent.Machine); {
	case resolver == nil:
		return steps.Waiting(diag.New("another version of Ichor must finish it"))
	case f.Node == nil && f.Component == nil || d.Next.Machines[intent.Machine] == nil:
		return steps.TimedOut("its upgrade has ended")
	case intent.Outcome == clusterstate.OutcomeRefused:
		return resolveRefusal(d, intent)
	}
	return resolver(d, intent)
}

// ReportIntent keeps the upgrade's progress in the status while its intent is pending.
func ReportIntent(d *steps.Decision, intent clusterstate.Intent, progress core.Verdict) core.Verdict {
	if d.Next.Upgrade == nil {
		return progress
	}
	r := working("waiting for the %s call to %s", intent.Action, intent.Machine)
	switch n := d.Next.FlightOf(intent.Machine).Node; {
	case n == nil:
	case d.In.Sending[intent.Nonce]:
		r = working("installing Talos %s on %s", withDigest(n.Version, n.Pulled), n.Machine)
	case n.Phase == clusterstate.UpgradeReboot:
		r = working("rebooting %s", intent.Machine)
		if note := steps.WaitNote(d.In, intent.Machine, intent.At); note != diag.None {
			r.Message = diag.Newf("%s: it is unreachable%s", r.Message, note)
		}
	}
	Report(d, intent.Machine, r)
	return core.Verdict{}
}

// resolveRefusal returns to the phase before a call that provably did not begin.
func resolveRefusal(d *steps.Decision, intent clusterstate.Intent) steps.Outcome {
	outcome := steps.RefusedByMachine(intent)
	refused := outcome.Failure != diag.None // Otherwise the agent withdrew it.
	if refused && d.In.IntentAge(intent) < 4*d.In.Timing.Retry {
		return steps.Waiting(outcome.Failure)
	}
	if c := d.Next.FlightOf(intent.Machine).Component; c != nil {
		if refused {
			c.Failures++
			if c.Failures >= maxFailures {
				c.Since = d.In.Timestamp()
				c.Stopped = outcome.Failure.With(remedy.Revert, remedy.Correct)
			}
		}
		return outcome
	}
	n := node{Decision: d, NodeUpgrade: d.Next.FlightOf(intent.Machine).Node}
	switch core.ActionKind(intent.Action) {
	case core.ActInstall, core.ActLegacyUpgrade:
		d.Next.Machines[n.Machine].InstalledOn = ""
		d.Next.Machines[n.Machine].DefaultEntry = nil
		n.Installs--
		n.setPhase(clusterstate.UpgradeInstall)
	case core.ActReboot:
		n.setPhase(clusterstate.UpgradeInstalled)
	case core.ActStage:
		if refused {
			n.stageFailed(intent.Message)
		}
		return outcome
	default:
		return outcome // The upgrade succeeds without the other calls.
	}
	if refused {
		n.Failures++
		if n.Failures >= maxFailures {
			n.stopForRetry(core.Verdict{Reason: reasonInstallFailed, Message: outcome.Failure})
		}
	}
	return outcome
}

func resolveForfeit(d *steps.Decision, intent clusterstate.Intent) steps.Outcome {
	switch seen, _ := d.In.Observed(intent.Machine); {
	case seen.Etcd.Leader != 0 && !seen.Leads():
		return steps.Done(diag.New("another member leads"))
	case steps.Elapsed(d.In, d.Next, intent, d.In.Timing.Call):
		return steps.TimedOut("no other member leads; etcd elects one at the reboot")
	}
	return steps.Waiting(diag.New("moving etcd leadership away from " + intent.Machine))
}

func resolveInstall(d *steps.Decision, intent clusterstate.Intent) steps.Outcome {
	n := node{Decision: d, NodeUpgrade: d.Next.FlightOf(intent.Machine).Node}
	if intent.Outcome == "" || intent.Outcome == clusterstate.OutcomeUnknown {
		var wait string
		if intent, wait = n.readLostInstall(intent); wait != "" {
			return steps.Waiting(diag.New(wait))
		}
	}
	switch intent.Outcome {
	case clusterstate.OutcomeRefused:
		return resolveRefusal(d, intent)
	case clusterstate.OutcomeOK:
		n.Confirmed = true
		n.setPhase(clusterstate.UpgradeInstalled)
		return steps.Done(diag.New("the installer exited with code 0"))
	case clusterstate.OutcomeFailed:
		return n.installFailed(intent)
	}
	if n.ReplacesDefault && !n.booted() { // The reboot would start the old default entry if the installer has not run.
		intent.Message = diag.New("its result is unknown")
		return n.installFailed(intent)
	}
	return steps.TimedOut("its result is unknown; it is not repeated before the next boot")
}

// installFailed stops the upgrade. Unless the installer failed early, it may have changed the default entry.
// If it did fail early, a default entry that it was to replace is still there.
func (n node) installFailed(intent clusterstate.Intent) steps.Outcome {
	memory := n.Next.Machines[n.Machine]
	v := core.Verdictf(reasonInstallFailed, "the install of %s on %s failed: %s", withDigest(n.Image, n.Pulled), n.Machine, intent.Message)
	memory.DefaultEntry = nil
	if n.ReplacesDefault || !intent.FailedEarly {
		memory.DefaultEntry = entryOf(n.NodeUpgrade)
		memory.DefaultEntry.Incomplete = true
	}
	n.stopForRetry(v)
	return steps.Done(intent.Message)
}

// resolveLegacyUpgrade waits for the reboot, which follows even a failed install.
func resolveLegacyUpgrade(d *steps.Decision, intent clusterstate.Intent) steps.Outcome {
	n := node{Decision: d, NodeUpgrade: d.Next.FlightOf(intent.Machine).Node}
	outcome := resolveReboot(d, intent)
	if intent.Outcome == clusterstate.OutcomeFailed && outcome.Result != steps.ResolveWait {
		return n.installFailed(intent)
	}
	n.Confirmed = intent.Outcome == clusterstate.OutcomeOK
	return outcome
}

func resolveReboot(d *steps.Decision, intent clusterstate.Intent) steps.Outcome {
	if seen, _ := d.In.Observed(intent.Machine); seen.Mode == talos.ModeMaintenance {
		return steps.Done(diag.New("it is in maintenance mode"))
	}
	if outcome := steps.ResolveReboot(d.In, intent); outcome.Result != steps.ResolveWait {
		return outcome
	}
	return steps.Waiting(diag.New("rebooting " + intent.Machine))
}

func resolveSetImage(d *steps.Decision, intent clusterstate.Intent) steps.Outcome {
	component, c := render.Talos, d.Next.FlightOf(intent.Machine).Component
	if c != nil {
		component = render.Component(intent.Facts.Component)
	}
	switch seen, _ := d.In.Observed(intent.Machine); {
	case seen.Config.Images.Of(component) == intent.Facts.Image && !steps.HasStaged(seen):
		memory := d.Next.Machines[intent.Machine]
		memory.ConfigDigest = seen.Config.Active
		memory.PersistentDigest = seen.Config.Active
		if c != nil && (c.Lead().Component != string(render.Proxy) || len(core.ImageChanges(c)) > 1) { // The installer and kube-proxy restart nothing.
			core.RestartQuietPeriod(d.In, intent.Machine, memory)
		}
		if c != nil && c.Failures > 0 {
			c.Failures = 0
			c.Stopped = diag.None
			c.Since = d.In.Timestamp()
		}
		return steps.Done(diag.New("its config has the image"))
	case steps.Elapsed(d.In, d.Next, intent, d.In.Timing.Call):
		if c != nil && intent.Outcome != "" { // Without one, the agent died and the machine is not at fault.
			c.Failures++
			if c.Failures >= maxFailures {
				c.Since = d.In.Timestamp()
				c.Stopped = diag.Newf("%s did not accept the %s image in %d attempts (%s); Ichor retries every %s",
					intent.Machine, component, maxFailures, cmp.Or(intent.Message, diag.New("no response")), duration.Format(d.In.Timing.ComeBack)).
					With(remedy.Revert, core.RepairMachine)
			}
		}
		return steps.TimedOut("its config does not show the image")
	}
	return steps.Waiting(diag.Newf("setting the %s image on %s", component, intent.Machine))
}
