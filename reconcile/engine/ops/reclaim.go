package ops

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/reclaim"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
)

// A reclaim sends one wipe or one reset, and never a second: a resume only looks at the machine again.

// checkReclaim requires the situation and the disks that the signer saw.
func checkReclaim(s Situation) (refuse, wait diag.Message) {
	node := s.Spec.Node
	name := node.MachineRef.Name
	m, refuse := s.named(node.MachineRef)
	seen, ok := s.In.Observed(name)
	switch {
	case refuse != diag.None:
		return refuse, diag.None
	case node.Confirm != name:
		return diag.Newf("a reclaim of %s must set confirm: %s, but it sets %s", name, name, cmp.Or(node.Confirm, "nothing")), diag.None
	case !ok:
		return s.Unobserved(m).Message, diag.None
	case !core.Reclaiming(s.In.State, name): // It was accepted after the machine was observed.
		return diag.None, diag.New("reading the disks of " + name)
	}
	if refuse = s.reclaimable(m, seen); refuse != diag.None {
		return refuse, diag.None
	}
	if seen.Disks == nil {
		return diag.Newf("cannot read the disks of %s: %s", name, cmp.Or(seen.Problem, "no reason given")), diag.None
	}
	switch _, err := reclaim.Resolve(*node.Reclaim, seen.Disks); {
	case errors.Is(err, reclaim.ErrChanged):
		return diag.Newf("cannot reclaim %s: %s", name, err).With(s.reclaimAgain()), diag.None
	case err != nil:
		return diag.Newf("cannot reclaim %s: %s", name, err), diag.None
	}
	return diag.None, diag.None
}

// reclaimable returns why the machine is not in the signed mode, or may not be wiped in it.
func (s Situation) reclaimable(m *schema.TalosMachine, seen core.Seen) diag.Message {
	name, r := m.Metadata.Name, s.Spec.Node.Reclaim
	switch mode := ReclaimMode(seen.Mode, s.In.Record(name).Removed); {
	case mode != r.Mode:
		return diag.Newf("the operation was signed for the mode %s, but that of %s is %s", r.Mode, name, mode).With(s.reclaimAgain())
	case mode == schema.ReclaimMaintenance && seen.Fingerprint != r.Fingerprint:
		return diag.Newf("%s has fingerprint %s, but the operation was signed for %s", name, seen.Fingerprint, r.Fingerprint).
			With(s.reclaimAgain())
	case mode == schema.ReclaimMaintenance:
		return diag.None
	case mode == schema.ReclaimRunning:
		_, refuse := s.Target(s.Spec.Node.MachineRef)
		if refuse == diag.None {
			_, refuse = s.Ours(m)
		}
		return refuse
	case seen.BootID == "" || seen.Config.Active == "" && seen.Active == nil:
		return diag.Newf("cannot read the boot ID and the owner of %s: %s", name, cmp.Or(seen.Problem, "no reason given"))
	case !core.IsControlPlane(m) || s.Next.Bootstrap == nil:
		return diag.None
	case !s.Etcd.Known:
		return diag.Newf("cannot confirm that %s is not an etcd member, because no control plane returns a member list", name).
			With(remedy.Do("wait for etcd, or restore it"))
	}
	if member, may := s.Etcd.MayHold(name); may {
		return diag.Newf("%s may be an etcd member again (%s), and a reset would cost that vote", name, member).With(core.SeeStatus)
	}
	return diag.None
}

// ReclaimMode returns the mode in which a machine can be reclaimed.
func ReclaimMode(mode talos.Mode, removed bool) string {
	switch {
	case mode == talos.ModeMaintenance:
		return schema.ReclaimMaintenance
	case removed:
		return schema.ReclaimRemoved
	}
	return schema.ReclaimRunning
}

// reclaimAgain is the remedy for an operation that can no longer succeed.
func (s Situation) reclaimAgain() remedy.Remedy {
	var paths []string
	if spec, refusal := SpecOf(s.Op); refusal == nil {
		seen, _ := s.In.Observed(s.Op.Target)
		for _, pin := range spec.Node.Reclaim.Disks {
			if disk, err := reclaim.Find(pin, seen.Disks); err == nil && reclaim.Named(pin, spec.Node.Reclaim.Mode, disk) {
				paths = append(paths, disk.Path)
			}
		}
	}
	return remedy.Cancel.Then(remedy.Reclaim(s.Op.Target, paths...))
}

func nextReclaim(s Situation) move {
	name, r := s.Spec.Node.MachineRef.Name, s.Spec.Node.Reclaim
	seen, ok := s.In.Observed(name)
	switch {
	case s.sent(core.ActWipeDisks) > 0:
		return s.afterDiskWipe(name, *r)
	case s.sent(core.ActResetMachine) > 0, r.Mode == schema.ReclaimRemoved && ok && seen.Mode == talos.ModeMaintenance && s.In.Record(name).Removed:
		return s.afterReclaimReset(name)
	}
	refuse, wait := checkReclaim(s)
	if held, is := s.held(name, refuse, wait); is {
		return held
	}
	if r.Mode == schema.ReclaimRemoved {
		s.Op.BootID = seen.BootID
		return move{Step: stepWipe, act: &core.Action{Kind: core.ActResetMachine, Machine: name, UUID: seen.UUID, Boot: seen.BootID, Attempt: 1,
			Facts: map[string]string{"boot": seen.BootID, "then": "reboots into maintenance mode"},
			Why:   diag.Newf("%s wipes STATE and EPHEMERAL and reboots into maintenance mode (operation %s)", name, s.Op.Name)}}
	}
	devices, _ := reclaim.Resolve(*r, seen.Disks) // checkReclaim has reported any error.
	if len(devices) == 0 {
		return move{Step: stepWipe, Done: diag.Newf("nothing was wiped: %s no longer has the data that the operation lists", name)}
	}
	if m, is := s.awaitNoOSDs(name, *r, seen); is {
		return m
	}
	return move{Step: stepWipe, act: &core.Action{Kind: core.ActWipeDisks, Machine: name, UUID: seen.UUID, Boot: cmp.Or(seen.BootID, seen.Fingerprint), Attempt: 1,
		Reclaim: r, Devices: xslices.Map(devices, func(d talos.DeviceWipe) string { return d.Name }), Facts: map[string]string{"mode": string(seen.Mode), "devices": reclaim.Names(devices)},
		Why: diag.Newf("wiping %s on %s for operation %s", reclaim.Names(devices), name, s.Op.Name)}}
}

// awaitNoOSDs holds the wipe until Kubernetes shows that the machine's Node has no Ceph OSDs.
func (s Situation) awaitNoOSDs(name string, r schema.Reclaim, seen core.Seen) (move, bool) {
	if s.Next.Bootstrap == nil && !s.Etcd.Known || !reclaim.MayHoldOSD(r, seen.Disks) || s.In.Gates.AssumeOpen {
		return move{}, false
	}
	view := s.In.Gates.View
	if s.Plan.NeedGates = s.Plan.NeedGates || view == nil; view == nil || s.In.Kubernetes == nil {
		return move{needKubernetes: true}, true
	}
	if problem := cmp.Or(s.In.Kubernetes.Problem, view.OSDProblem); problem != "" {
		return s.held(name, diag.Newf("cannot check %s for Ceph OSDs: %s", name, problem).
			With(remedy.Resume.When("once the Kubernetes API responds")), diag.None)
	}
	node, known := core.NodeOf(s.In, name)
	if !known {
		node = kube.Node{Name: s.In.Hostname(name)} // An OSD's Deployment outlives the Node.
	}
	if why := reclaim.OSDRefusal(name, view.FixedOSDsOn(node)); why != diag.None {
		return s.fail(name, why), true
	}
	return move{}, false
}

// wipeUnproven returns why the machine does not show that the pinned data is gone, or "". It does
// not require empty disks, because Talos or Rook may put a new volume on one at once.
func (s Situation) wipeUnproven(name string, r schema.Reclaim) string {
	seen, ok := s.In.Observed(name)
	if !ok || seen.Disks == nil {
		return "cannot read its disks: " + cmp.Or(seen.Problem, s.In.Seen[name].Problem, "no response")
	}
	left, err := reclaim.Remaining(r, seen.Disks)
	switch {
	case err != nil:
		return err.Error()
	case len(left) > 0:
		return fmt.Sprintf("/dev/%s still holds %s", left[0].Name, left[0].Signature())
	}
	return ""
}

func (s Situation) afterDiskWipe(name string, r schema.Reclaim) move {
	why := s.wipeUnproven(name, r)
	if why == "" {
		return move{Step: stepWipe, Done: lateReclaim(s)}
	}
	failure := diag.Newf("the wipe of %s is not confirmed and is not repeated: %s", name, why)
	if s.Op.Answer != diag.None {
		failure = diag.Newf("%s (response: %s)", failure, s.Op.Answer)
	}
	return s.fail(name, failure.With(s.reclaimAgain()))
}

// lateReclaim returns the final message once a wipe shows its effect, even after a pause.
func lateReclaim(s Situation) diag.Message {
	name, r := s.Spec.Node.MachineRef.Name, *s.Spec.Node.Reclaim
	if s.sent(core.ActWipeDisks) == 0 || s.wipeUnproven(name, r) != "" {
		return diag.None
	}
	seen, _ := s.In.Observed(name)
	var paths []string
	for _, pin := range r.Disks {
		disk, _ := reclaim.Find(pin, seen.Disks) // wipeUnproven has found it.
		paths = append(paths, disk.Path)
	}
	return diag.Newf("reclaimed %s: the listed data is erased from %s", name, strings.Join(paths, ", "))
}

// resolveWipeDisks waits until the pinned data is gone. afterDiskWipe reports a timeout.
func resolveWipeDisks(s Situation, intent clusterstate.Intent) steps.Outcome {
	spec, refusal := SpecOf(s.Op)
	if refusal != nil || spec.Node == nil || spec.Node.Reclaim == nil {
		return steps.Outcome{Result: steps.ResolveTimedOut, Message: diag.New("its operation is not a reclaim"), Failure: diag.New("the operation in the state is damaged").With(remedy.Cancel)}
	}
	why := s.wipeUnproven(intent.Machine, *spec.Node.Reclaim)
	limit := s.In.Timing.Patience
	if intent.Outcome == "" { // The call may still be running.
		limit += s.In.Timing.ComeBack
	}
	switch {
	case why == "":
		return steps.Done(diag.New("the data is erased"))
	case steps.Elapsed(s.In, s.Next, intent, limit):
		s.Op.Answer = intent.Message
		return steps.TimedOut("%s", why)
	}
	return steps.Waiting(diag.Newf("wiping %s on %s: %s", strings.Join(intent.Facts.Devices, ","), intent.Machine, why))
}

// afterReclaimReset requires maintenance mode, and deletes the Node that the kubelet has recreated.
func (s Situation) afterReclaimReset(name string) move {
	switch seen, ok := s.In.Observed(name); {
	case !ok && s.Op.Step != StepDelete:
		m, _ := s.held(name, diag.Newf("%s is unreachable after its reset", name).
			With(remedy.Do("check its console, and wait until it is in maintenance mode").Then(remedy.Resume)), diag.None)
		return m
	case seen.Mode == talos.ModeConfigured && imagename.IsCloud(seen.Installation.Platform):
		return s.fail(name, diag.Newf("%s is still configured after the reset request", name).
			With(remedy.Do("delete any config from its user data").Then(s.reclaimAgain())))
	case seen.Mode == talos.ModeConfigured:
		return s.fail(name, diag.Newf("%s is still configured after the reset request, which is not repeated", name).With(s.reclaimAgain()))
	}
	m := s.deleteNode(s.removed())
	if m.Done != diag.None {
		m.Done = diag.Newf("reclaimed %s: it is in maintenance mode without its config, and its Node is deleted; delete its YAML", name)
	}
	return m
}
