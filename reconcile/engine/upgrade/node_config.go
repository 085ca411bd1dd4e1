package upgrade

import (
	"cmp"
	"fmt"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/canary"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// The config is staged before the install. Talos then refuses it while nothing has changed, and an
// installed machine never lacks its config, whatever reboots it.

// stageConfig returns the zero Result once the config for the next boot is in place.
func (n node) stageConfig() steps.Result {
	if n.Config == "" || n.seen().Config.Persistent == n.Config {
		return steps.Result{}
	}
	return sending(n.queued(), n.stageCall())
}

func (n node) stageCall() *core.Action {
	call := stageCall(n.Decision, n.In.Cluster.Machine(n.Machine))
	call.Exceptions = n.exceptions()
	return call
}

// restageConfig returns the zero Result once an installed machine would not boot a config that Git
// has withdrawn. Only an image that may need that config keeps it, for lack of a better one.
func (n node) restageConfig() steps.Result {
	m, memory, view := n.In.Cluster.Machine(n.Machine), n.Next.Machines[n.Machine], n.seen().Config
	stored := cmp.Or(view.Persistent, view.Active)
	if view.Wanted == "" || view.Active == "" || n.Config == "" && stored != memory.StagedDigest {
		return steps.Result{}
	}
	call := n.stageCall()
	unstage := func(why string) steps.Result {
		call.Digest = view.Active
		call.Change = ""
		call.Facts[canary.FactUnstage] = "yes"
		call.Why = diag.Newf("removing the staged config from %s, because %s", n.Machine, why)
		return sending(n.queued(), call)
	}
	switch digest, _ := configToStage(n.Decision, m, n.signed != nil); {
	case rebootsBeforeInstall(n.Next, n.Machine) && stored != view.Active:
		return unstage("it first boots its old image")
	case rebootsBeforeInstall(n.Next, n.Machine):
		return steps.Result{}
	case stored == view.Wanted, n.NeedsConfig && n.retargeted():
	case digest != "" && !n.retargeted() && n.Failures < maxFailures:
		return sending(n.queued(), call)
	case stored != view.Active && (!n.NeedsConfig || view.Wanted == view.Active || view.OnlyInstaller):
		return unstage("Git no longer has it")
	}
	n.Config = stored
	if stored == view.Active {
		n.Config = ""
		n.ConfigFrom = ""
		memory.Unproved = nil
	}
	memory.StagedDigest = n.Config
	return steps.Result{}
}

// bootedEarly reports whether something else has rebooted the machine between the staging and the install.
func (n node) bootedEarly() bool {
	return n.Config != "" && n.Installs == 0 && n.seen().Config.Active == n.Config
}

// watchEarlyBoot keeps the way back until a machine that booted its config on the old image is healthy.
func (n node) watchEarlyBoot() steps.Result {
	switch why := core.Unhealthy(n.In, n.Next, n.Machine); {
	case !n.bootedEarly() || why == "" || n.ConfigFrom == "":
		return steps.Result{}
	case n.configFailed():
		n.rollBackConfig()
		return n.stopForRetry(core.Verdictf("UpgradeStopped", "%s restarted before its install and failed with the new config (%s), so %s", n.Machine, why, n.rollbackNote()))
	case n.overdue(n.In.Timing.Return):
		return steps.Result{}
	default:
		return working("waiting for %s, which restarted with its new config before the install (%s)", n.Machine, why)
	}
}

// configOutdated reports whether the install would now boot another config than when its upgrade started.
func (n node) configOutdated() bool {
	digest, objection := configToStage(n.Decision, n.In.Cluster.Machine(n.Machine), n.signed != nil)
	return digest != n.Config || objection != diag.None
}

func resolveStage(d *steps.Decision, intent clusterstate.Intent) steps.Outcome {
	n := node{Decision: d, NodeUpgrade: d.Next.FlightOf(intent.Machine).Node}
	switch view := n.seen().Config; {
	case view.Active != "" && cmp.Or(view.Persistent, view.Active) == intent.Digest:
		memory := d.Next.Machines[n.Machine]
		memory.ConfigDigest = view.Active
		memory.PersistentDigest = intent.Digest
		return steps.Done(diag.New("the config is staged for the next boot"))
	case steps.Elapsed(d.In, d.Next, intent, d.In.Timing.Call):
		if intent.Outcome != "" { // Without one, the agent died and the machine is not at fault.
			n.stageFailed(cmp.Or(intent.Message, diag.New("no response")))
		}
		return steps.TimedOut("the machine does not show the config")
	}
	return steps.Waiting(diag.New("staging the new config on " + n.Machine))
}

func (n node) stageFailed(why diag.Message) {
	n.Failures++
	if n.Failures >= maxFailures && n.Phase != clusterstate.UpgradeInstalled {
		n.stop(core.Verdictf(reasonInstallFailed, "%s did not store the config for its new image (%s), so nothing was installed", n.Machine, why).
			With(remedy.Edit("correct the config, or commit the image without it first")))
	}
}

// configFailed reports whether a machine fails with the config that its upgrade staged, and the
// previous one is known to suit the image that it runs.
func (n node) configFailed() bool {
	if n.ConfigFrom == "" || !n.booted() {
		return false
	}
	if n.NeedsConfig && n.arrived() {
		return false // The new image may not work with the previous config.
	}
	if f := n.Next.FlightOf(n.Machine); f.Rollout != nil || f.Rollback != nil {
		return false
	}
	if n.seen().Config.Active != n.Config {
		return false
	}
	// A failing machine takes a newer config long before the timeout, and must go back first.
	return core.FailingFor(n.In, n.Next, n.Machine, n.In.Timing.ComeBack) || n.awaitsNewerConfig()
}

// rollBackConfig has the config rollout restore the previous config.
func (n node) rollBackConfig() {
	seen := n.seen()
	cause := fmt.Sprintf("%s, after it booted with Talos %s", core.Unhealthy(n.In, n.Next, n.Machine), seen.TalosVersion)
	rollback := &clusterstate.Rollback{Machine: n.Machine, Digest: seen.Config.Wanted, To: n.ConfigFrom, Cause: diag.New(cause)}
	// After the install, Git renders the same config with the new installer.
	if seen.Config.Wanted != seen.Config.Active && !seen.Config.OnlyInstaller {
		rollback.Digest = seen.Config.Active
		rollback.Superseded = true
	}
	n.Next.EditFlight(n.Machine, func(f *clusterstate.Flight) { f.Rollback = rollback })
}

// yieldToRollback returns the zero Result unless the machine is rolled back on its way to a newer config.
// The upgrade then continues afterwards. A signed one pauses instead, because its operation holds the lock.
func (n node) yieldToRollback() steps.Result {
	rollback := n.Next.FlightOf(n.Machine).Rollback
	if rollback == nil || !rollback.Superseded || n.signed != nil {
		return steps.Result{}
	}
	return waiting(diag.New(n.Machine + " first returns to its previous config"))
}

func (n node) rollbackNote() diag.Message {
	if n.In.Cluster.Object.Spec.Rollout.RebootPolicy() == schema.RebootsManual {
		return diag.New("Ichor stages the previous config").
			With(remedy.Run("ichor node reboot %s", n.Machine).When("unless the machine has booted that"))
	}
	return diag.New("Ichor rolls the config back")
}

// configNote returns a message suffix for a machine that does not respond, and may have booted a new config too.
func (n node) configNote() string {
	if n.Config == "" {
		return ""
	}
	return "; it also booted a new config, and the previous image in its boot menu keeps that config"
}

// correctConfig is a remedy for a machine that has booted a new config with its image.
func (n node) correctConfig() remedy.Remedy {
	if n.Config == "" {
		return remedy.Remedy{}
	}
	return remedy.Edit("correct the config, which may be enough")
}
