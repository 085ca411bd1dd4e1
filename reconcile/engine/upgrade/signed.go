package upgrade

import (
	"cmp"
	"fmt"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/admit"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
)

// CheckSigned returns why a signed upgrade cannot start.
func CheckSigned(d *steps.Decision, m *schema.TalosMachine, spec *schema.NodeOperation) (refuse, wait diag.Message) {
	v := askTalos(d, admit.SignedTalos, m, spec)
	if v.Outcome == admit.Stop && v.Reason.OfWorkloads() {
		v = v.With(remedy.Run("ichor node upgrade %s --skip-gates", m.Metadata.Name).When("to upgrade another machine anyway"))
	}
	return v.Split()
}

// signedObjection returns why an operation's image must not be installed on its machine, or diag.None.
func signedObjection(d *steps.Decision, m *schema.TalosMachine, spec *schema.NodeOperation) diag.Message {
	name := m.Metadata.Name
	seen, _ := d.In.Observed(name)
	if spec.Image != seen.Config.Installer.Image {
		return diag.Newf("the operation names %s, and Git declares %s for %s", spec.Image, seen.Config.Installer.Image, name).
			With(remedy.Cancel.Then(remedy.Do("sign a new one, and if a patch sets the image, move it to spec.install.image")))
	}
	started := hasStarted(d.Next, name, spec)
	own := node{Decision: d, NodeUpgrade: d.Next.FlightOf(name).Node}
	if started && own.arrived() && !core.RunsReady(seen) {
		return diag.Newf("%s already runs %s, and installing it again would overwrite the last working version", name, spec.Image).
			With(remedy.Do("repair it"), goBack(name))
	}
	if core.TalosAhead(seen) && !spec.AllowDowngrade {
		return diag.Newf("%s runs the newer Talos %s", name, seen.TalosVersion).
			With(remedy.Run("ichor node upgrade %s --allow-downgrade", name).When("to downgrade it"))
	}
	if !started {
		if _, why := configToStage(d, m, true); why != diag.None {
			return diag.Newf("its new image boots with the config in Git, but %s", why)
		}
		if why := cmp.Or(talosSoakWait(d, name), sharedImageWait(d, name)); why != diag.None && !spec.SkipGates {
			return why
		}
	}
	if spec.BootEntryChecked && seen.RunsDefaultEntry() == fact.Unknown { // What Ichor has read outranks the operator's word.
		return objection(d, m, seen).Message
	}
	return cmp.Or(objection(d, m, seen), bootEntryObjection(d, name, seen)).Message
}

// sharedImageWait returns why an image with other contents waits for another cluster, or diag.None.
func sharedImageWait(d *steps.Decision, name string) diag.Message {
	if !core.ChangesContents(d.Next.Machines[name], d.In.Seen[name]) {
		return diag.None
	}
	return d.In.SharedWait(d.Next)
}

// AdvanceSigned takes the next step of a signed upgrade, which holds the cluster lock. It returns
// the zero Result once the machine runs the new installation.
func AdvanceSigned(d *steps.Decision, m *schema.TalosMachine, op *clusterstate.OperationState, spec *schema.NodeOperation) steps.Result {
	current(d)
	if drivenBy(d.Next, op.Digest) == nil {
		if r := startSigned(d, m, op, spec); !r.None() || drivenBy(d.Next, op.Digest) == nil {
			return r
		}
	}
	n := node{Decision: d, NodeUpgrade: drivenBy(d.Next, op.Digest), signed: spec}
	r := n.advance()
	if r.None() && n.Phase != clusterstate.UpgradeUncordon {
		return waiting(cmp.Or(cmp.Or(CheckSigned(d, m, spec)), diag.New("the upgrade was interrupted")))
	}
	return r
}

// drivenBy returns the Talos upgrade that an operation drives, or nil.
func drivenBy(s *clusterstate.State, operation string) *clusterstate.NodeUpgrade {
	for _, f := range s.Flights {
		if f.Node != nil && f.Node.Operation == operation {
			return f.Node
		}
	}
	return nil
}

// Installing reports whether an operation has sent the install that its machine is still working on.
func Installing(s *clusterstate.State, operation string) bool {
	n := drivenBy(s, operation)
	return n != nil && n.Phase != clusterstate.UpgradeDrain && n.Phase != clusterstate.UpgradeInstall
}

// Arrived reports whether the machine has completed an operation's install while that was paused.
func Arrived(d *steps.Decision, name string, op *clusterstate.OperationState, spec *schema.NodeOperation) bool {
	seen, _ := d.In.Observed(name)
	installed := op.Sent[string(core.ActInstall)]+op.Sent[string(core.ActLegacyUpgrade)] > 0
	if !installed || op.Reinstall || spec.Image != seen.Config.Installer.Image {
		return false
	}
	if deviation(d, name) != diag.None {
		return false
	}
	return core.RunsInstaller(seen, seen.Config.Installer) && core.Unhealthy(d.In, d.Next, name) == ""
}

// Describe returns an operation's installer with the digest that its machine pulled, if known.
func Describe(s *clusterstate.State, op *clusterstate.OperationState, spec *schema.NodeOperation) string {
	if n := drivenBy(s, op.Digest); n != nil {
		return withDigest(spec.Image, n.Pulled)
	}
	return spec.Image
}

func startSigned(d *steps.Decision, m *schema.TalosMachine, op *clusterstate.OperationState, spec *schema.NodeOperation) steps.Result {
	u, name := d.Next.Upgrade, m.Metadata.Name
	if Arrived(d, name, op, spec) {
		return steps.Result{}
	}
	enterStage(u, clusterstate.StageTalos, max(1, len(talosQueue(d))))
	if why := cmp.Or(CheckSigned(d, m, spec)); why != diag.None {
		return waiting(why)
	}
	if n := d.Next.FlightOf(name).Node; n != nil && n.Stopped == diag.None {
		if n.Image != spec.Image {
			return waiting(diag.Newf("%s is still being upgraded to %s", name, n.Image))
		}
		n.Operation = op.Digest
		return steps.Result{}
	}
	installer, pulled := pullForInstall(d, m, fmt.Sprint(op.Digest, op.Pause))
	if !pulled.None() {
		return pulled
	}
	if r := awaitGates(d, name, steps.GateRequest{Operation: op.Digest, Skip: spec.SkipGates, SkipDrain: spec.SkipDrain}); !r.None() {
		return r
	}
	if r := awaitSignedHandover(d, name, spec); !r.None() {
		return r
	}
	if seen, _ := d.In.Observed(name); core.IsControlPlane(m) && d.Etcd.Known || entersUntested(seen) {
		if r := snapshot(d, fmt.Sprintf("%.12s-%d", op.Digest, op.Pause)); !r.None() {
			return r
		}
	}
	if n := d.Next.FlightOf(name).Node; n != nil {
		steps.ReleaseCordon(d.Next, name, n.Evacuation)
	}
	if seen, _ := d.In.Observed(name); !core.InstallKeepsRunning(d.Next.Machines[name], seen) {
		d.Next.Machines[name].DefaultEntry = nil // CheckSigned has required the operator's word.
	}
	if spec.SkipGates && d.In.Promotion().Upstream != nil {
		skipSoak(u, clusterstate.StageTalos, imagename.TagOf(spec.Image))
	}
	n := newNode(d, m, installer, true)
	n.Operation = op.Digest
	op.Reinstall = n.Reinstall
	return steps.Result{}
}
