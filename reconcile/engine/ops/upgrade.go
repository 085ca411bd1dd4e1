package ops

import (
	"cmp"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/upgrade"
	"ichor.maesh.dev/schema"
)

const stepPrepare = "prepare"

func checkUpgrade(s Situation) (refuse, wait diag.Message) {
	m, refuse := s.Target(s.Spec.Node.MachineRef)
	if refuse != diag.None || SkipsKubernetesSoak(s) {
		return refuse, diag.None
	}
	refuse, wait = upgrade.CheckSigned(s.Decision, m, upgradeSpec(s))
	return refuse, cmp.Or(wait, s.awaitWrites(m))
}

// SkipsKubernetesSoak reports whether the operation only ends the wait of a Kubernetes version.
func SkipsKubernetesSoak(s Situation) bool {
	return len(s.Op.Sent) == 0 && upgrade.SkipsKubernetesSoak(s.Decision, s.Spec.Node)
}

// upgradeSpec drops bootEntryChecked after a pause, because the default entry may have changed since.
func upgradeSpec(s Situation) *schema.NodeOperation {
	spec := *s.Spec.Node
	spec.BootEntryChecked = spec.BootEntryChecked && s.Op.Pause == 0
	return &spec
}

// lateUpgrade completes an upgrade once the agent has finished its machine.
func lateUpgrade(s Situation) diag.Message {
	name := s.Spec.Node.MachineRef.Name
	if s.Next.FlightOf(name).Node != nil || !upgrade.Arrived(s.Decision, name, s.Op, s.Spec.Node) {
		return diag.None
	}
	return diag.Newf("%s runs %s and is Ready", name, s.Spec.Node.Image)
}

// obsoleteUpgrade ends an upgrade whose image a commit has replaced, so that it does not hold the next one.
func obsoleteUpgrade(s Situation) diag.Message {
	if s.Next.FlightOf(s.Op.Target).Rollback != nil {
		return diag.None // The decision sees the previous commit for this machine.
	}
	seen, _ := s.In.Observed(s.Op.Target)
	declared := seen.Config.Installer.Image
	if declared == "" || declared == s.Spec.Node.Image {
		return diag.None
	}
	return diag.Newf("Git now declares %s for %s instead of %s", declared, s.Op.Target, s.Spec.Node.Image)
}

// nextUpgrade drives the state machine of package upgrade. If the operation pauses, the agent
// uncordons or finishes the machine as it does for an upgrade from Git.
func nextUpgrade(s Situation) move {
	m, refuse := s.Target(s.Spec.Node.MachineRef)
	if refuse != diag.None {
		return move{Pause: refuse}
	}
	if SkipsKubernetesSoak(s) {
		return move{Done: diag.Newf("Kubernetes %s no longer waits for another cluster; nothing was installed", upgrade.SkipKubernetesSoak(s.Decision))}
	}
	name, image := m.Metadata.Name, upgrade.Describe(s.Next, s.Op, s.Spec.Node)
	r := upgrade.AdvanceSigned(s.Decision, m, s.Op, upgradeSpec(s))
	upgrade.Report(s.Decision, name, r)
	switch n := s.Next.FlightOf(name).Node; {
	case r.None():
		return move{Done: diag.Newf("%s runs %s and is Ready", name, image)}
	case upgrade.Failed(r):
		return move{Pause: r.Message.Map(cancelBeforeRevert)}
	case r.AtGates:
		return move{Step: stepGates, Wait: r.Message}
	case !r.Active:
		held, _ := s.held(name, r.Message, diag.None)
		return held
	case n == nil || n.Operation != s.Op.Digest:
		return move{Step: stepPrepare, act: r.Action, Wait: r.Message}
	default:
		return move{Step: string(n.Phase), act: r.Action, Wait: r.Message}
	}
}

// cancelBeforeRevert completes a remedy that changes the image in Git. The operation names the old one, so it cannot be resumed.
func cancelBeforeRevert(r remedy.Remedy) remedy.Remedy {
	changesImage := remedy.Same(r, remedy.Revert) || remedy.Same(r, remedy.Correct)
	if changesImage {
		r.Steps = remedy.Cancel.Then(r).Steps
	}
	return r
}

// beforeInstall reports whether the machine still boots its old installation. Afterwards, the only
// safe step is the end.
func beforeInstall(s Situation) bool { return !upgrade.Installing(s.Next, s.Op.Digest) }
