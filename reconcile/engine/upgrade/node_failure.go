package upgrade

import (
	"fmt"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
)

// failure reports a stopped upgrade. The record has the cause. What the machine runs and which entry
// it boots next can change afterwards, so they come from the latest observation.
func (n node) failure() steps.Result {
	message := n.Stopped
	if n.Installs == 0 {
		return steps.Result{Verdict: core.Verdict{Reason: string(n.Failure), Message: message}}
	}
	if n.phase() == fellBack || n.phase() == installFailed {
		message = n.withWaysOut(message.Bare())
	}
	return steps.Result{Verdict: core.Verdict{Reason: string(n.Failure), Message: diag.Join(message, diag.New(n.describeRunning()))}}
}

// withWaysOut adds the remedies for a machine that is left on its previous system.
func (n node) withWaysOut(cause diag.Message) diag.Message {
	seen := n.seen()
	doubt := core.BootEntryDoubt(n.In, n.Machine, n.Next.Machines[n.Machine], seen)
	correct := remedy.Correct
	if seen.RunsDefaultEntry() == fact.No && !core.InstallKeepsRunning(n.Next.Machines[n.Machine], seen) {
		correct = core.MakeRunningDefault(n.Machine, seen).Then(correct)
	}
	message := diag.Join(cause.With(remedy.Revert, correct), doubt.Bare())
	retry := remedy.Do("repair the image or the disk").Then(core.Upgrade(n.Machine))
	switch {
	case doubt == diag.None:
		return message.With(retry.When("to try again"))
	case n.Next.FlightOf(n.Machine).Rollback != nil:
		return diag.Newf("%s, and Ichor does not reboot it for the rollback", message).With(doubt.Remedies()...)
	case core.InstallKeepsRunning(n.Next.Machines[n.Machine], seen):
		return message.With(retry.When("to try again"))
	case seen.RunsDefaultEntry() == fact.No:
		return message.With(core.MakeRunningDefault(n.Machine, seen).Then(retry).When("to try again"))
	}
	return message.With(doubt.Remedies()...) // These end with an install.
}

// describeRunning says which system and config the machine runs, or is "" if it has not shown that.
func (n node) describeRunning() string {
	seen := n.seen()
	if !core.ImagesCompared(seen) {
		return ""
	}
	system := "the previous image"
	switch {
	case n.booted() && n.arrived():
		system = "the new image"
	case n.booted() && n.Reinstall && n.phase() == bootFailed:
		system = "an image that it cannot name"
	}
	config := "its previous config"
	switch {
	case seen.Config.Active == n.Config:
		config = "the new config"
	case n.Next.FlightOf(n.Machine).Rollback != nil: // The decision sees the previous commit for this machine.
	case seen.Config.ActiveSettings == seen.Config.WantedSettings:
		config = "the config in Git"
	}
	return fmt.Sprintf("it now runs %s (Talos %s) with %s", system, seen.TalosVersion, config)
}
