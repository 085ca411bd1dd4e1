package ops

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/exclusion"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/validate"
	"ichor.maesh.dev/validate/reuse"
)

// The steps of a removal.
const (
	stepLeave  = "leave etcd"
	stepWipe   = "wipe"
	StepDelete = "delete Node"
)

// removed is the target of a removal. It may exist only in the state.
type removed struct {
	name         string
	controlPlane bool
	seen         core.Seen
	answers      bool
	// member is its etcd member, if listed.
	member talos.EtcdMember
	listed bool
}

func (s Situation) removed() removed {
	name := s.Spec.Node.MachineRef.Name
	r := removed{name: name}
	if m := s.In.Cluster.Machine(name); m != nil {
		r.controlPlane = core.IsControlPlane(m)
	} else if memory := s.Next.Machines[name]; memory != nil {
		r.controlPlane = memory.Role == string(schema.RoleControlPlane)
	}
	r.seen, r.answers = s.In.Observed(name)
	r.member, r.listed = s.Etcd.Member[name]
	return r
}

// RefuseRemove requires that the cluster can spare the machine, which must respond or be gone.
func RefuseRemove(s Situation) (refuse, wait diag.Message) {
	node, r := s.Spec.Node, s.removed()
	memory := s.Next.Machines[r.name]
	switch {
	case node.Confirm != r.name:
		return diag.Newf("a removal of %s must set confirm: %s, but it sets %s", r.name, r.name, cmp.Or(node.Confirm, "nothing")), diag.None
	case memory == nil:
		return diag.Newf("%s is not in Git or in the state", r.name), diag.None
	case memory.Removed:
		return diag.Newf("%s was already removed", r.name).With(remedy.Cancel), diag.None
	case s.In.Seen[r.name].Unwitnessed:
		return diag.None, diag.Newf("%s is unreachable: %s", r.name, unwitnessedSilence)
	case node.Gone && s.In.Unidentified(r.name):
		return diag.Newf("a machine responds at the address of %s but cannot be identified (%s), so %s may still be running",
			r.name, cmp.Or(s.In.Seen[r.name].Problem, "no reason given"), r.name).With(remedy.Do("check it, or power it off")), diag.None
	case node.Gone && r.answers:
		return diag.Newf("%s responds, so it cannot be removed as gone", r.name).
			With(remedy.Cancel.Then(remedy.Run("ichor node remove %s", r.name).As("sign a removal without --gone"))), diag.None
	case !node.Gone && !r.answers && exclusion.Recorded(memory):
		return diag.Newf("%s is unreachable and cannot be wiped, and a restore excluded it", r.name).
			With(remedy.Cancel.Then(core.RemoveGone(r.name))), diag.None
	case !node.Gone && s.In.Displaced(r.name):
		return diag.Newf("%s cannot be wiped, because another machine responds at its address", r.name).
			With(remedy.Cancel.Then(core.RemoveDisplaced(r.name))), diag.None
	case !node.Gone && !r.answers:
		return diag.Newf("%s is unreachable and cannot be wiped", r.name).With(remedy.Do("start it"), core.RemoveIfDown(s.In, r.name)), diag.None
	case r.seen.Mode == talos.ModeMaintenance && memory.ConfigSentTo != "" && memory.ConfigSentTo == r.seen.Fingerprint && memory.Standing == clusterstate.StandingInstalling:
		return diag.None, diag.Newf("waiting for %s to finish its install, so that it can be wiped", r.name)
	case !r.controlPlane && steps.RunningRole(s.In, r.name) == schema.RoleControlPlane:
		return diag.Newf("%s runs as a control plane, but is known as a worker, so etcd's quorum cannot be checked", r.name).
			With(remedy.Cancel.Then(remedy.Edit("declare it as a control plane"))), diag.None
	case node.EraseSystemDisk && r.seen.Installation.VolumeDisks != "":
		return diag.Newf("%s also has system volumes on %s, which Talos would erase whole", r.name, r.seen.Installation.VolumeDisks).
			With(remedy.Cancel.Then(remedy.Run("ichor node remove %s", r.name).As("remove the machine without --erase-system-disk"))), diag.None
	case node.EraseSystemDisk && r.seen.Mode == talos.ModeMaintenance && r.seen.Preinstalled != fact.No:
		return diag.Newf("%s is in maintenance mode, in which Talos cannot erase its system disk", r.name).
			With(remedy.Cancel.Then(remedy.Do("erase or detach the disk, or remove the machine without --erase-system-disk"))), diag.None
	case !node.Gone && r.seen.Mode == talos.ModeConfigured && r.seen.BootID == "":
		return diag.Newf("cannot read the boot ID of %s: %s", r.name, cmp.Or(r.seen.Problem, "no reason given")), diag.None
	case !node.Gone && r.seen.Mode == talos.ModeConfigured && r.seen.Config.Active == "" && r.seen.Active == nil:
		return diag.Newf("cannot read the config of %s (%s) to check whether another Ichor instance manages it", r.name,
			cmp.Or(r.seen.Problem, "no reason given")), diag.None
	case !node.Gone && r.seen.Mode == talos.ModeConfigured && !core.Marked(s.In, memory, r.seen.Config.Owner):
		return diag.Newf("%s is managed by another Ichor instance", r.name), diag.None
	}
	// It would stall with the lock, which the repair of etcd needs. A dead member may be in the way of that.
	if s.Etcd.ReadOnly() && (!r.controlPlane || !node.Gone) && !s.Op.Left {
		return diag.None, s.writesRefused()
	}
	if r.controlPlane {
		return s.mayLoseControlPlane(r)
	}
	if node.Gone {
		return diag.None, diag.None // It runs no pods, even if it is the last worker.
	}
	return s.lastWorker(r.name), diag.None
}

// mayLoseControlPlane returns why a control plane's removal is refused or must wait.
func (s Situation) mayLoseControlPlane(r removed) (refuse, wait diag.Message) {
	if s.Etcd.Split != "" {
		return diag.New(s.Etcd.Split).With(core.SeeStatus), diag.None
	}
	bootstraps := !core.MayHaveRun(s.Next) && !core.Bootstrapped(s.Next)
	if !s.Etcd.Known && !bootstraps {
		return diag.New("cannot check etcd's quorum, because no control plane returns a member list").
			With(remedy.Do("wait for etcd, or restore it")), diag.None
	}
	left := xslices.Count(s.Wanted, func(name string) bool { return name != r.name })
	switch {
	case left == 0:
		return diag.Newf("%s is the last control plane and cannot be removed", r.name), diag.None
	case !s.Spec.Node.Gone && left < validate.ControlPlanesNeededWithout(s.In.Cluster.Object, s.In.Cluster.Machine(r.name)):
		return s.tooFewLeft(r.name, left), diag.None
	case !s.Etcd.Known && s.beforeEtcd() && s.Spec.Node.Gone:
		return diag.None, diag.None // It would block the bootstrap. Nothing is lost or sent.
	case !s.Etcd.Known:
		return diag.None, diag.Newf("waiting for etcd to be bootstrapped before removing %s", r.name)
	}
	if s.Etcd.Voters() == 1 && s.Etcd.Joined[r.name] {
		return diag.None, s.awaitReplacement(r.name, left)
	}
	if refuse = s.mayLoseMember(r); refuse != diag.None {
		return refuse, diag.None
	}
	wait = s.awaitReplacement(r.name, left)
	if wait != diag.None {
		return diag.None, wait
	}
	return s.checkEndpointMoved(r)
}

// tooFewLeft refuses a removal that the rule control-plane-count refuses too. The agent does not
// validate an operation that arrives through the state.
func (s Situation) tooFewLeft(name string, left int) diag.Message {
	count := s.In.Cluster.Object.Spec.ControlPlane.Count
	why := diag.Newf("count is %d, and removing %s would leave %d approved", count, name, left)
	if left == count-1 {
		why = why.With(remedy.Edit("set the annotation %s: %s on it", schema.AnnotationAllowDelete, name).When("to reinstall it"))
	}
	return why.With(remedy.Edit("approve another control plane first"), remedy.Edit("lower spec.controlPlane.count").When("to shrink the cluster"))
}

// awaitReplacement returns why a healthy member must stay for now. Of the control planes that are
// left, count must vote and serve the Kubernetes API, or all if there are fewer.
func (s Situation) awaitReplacement(name string, left int) diag.Message {
	_, healthy, _ := s.Etcd.Quorum()
	if !s.Etcd.Joined[name] {
		return diag.None
	}
	count := s.In.Cluster.Object.Spec.ControlPlane.Count
	if healthy > min(count, left) {
		voters := slices.DeleteFunc(slices.Clone(s.Wanted), func(other string) bool { return !s.Etcd.Joined[other] })
		return core.OtherAPIServerDown(s.In, s.Next, voters, name)
	}
	joining := slices.DeleteFunc(slices.Clone(s.Wanted), func(other string) bool { return s.Etcd.Joined[other] })
	return diag.Newf("waiting for the replacement (%s) to vote in etcd: without %s there would be %s, and count is %d",
		strings.Join(joining, ", "), name, plural.Count(healthy-1, "voting member"), count).
		With(remedy.Run("ichor status CLUSTER").As("see why it has not joined"), remedy.Cancel.When("to withdraw the removal"))
}

// beforeEtcd reports whether the cluster is new and no bootstrap was attempted.
func (s Situation) beforeEtcd() bool { return BeforeBootstrap(s.Next) }

func BeforeBootstrap(s *clusterstate.State) bool {
	return s.Origin == clusterstate.OriginNew && s.Bootstrap == nil && s.LoneIntent() == nil
}

// mayLoseMember returns why etcd cannot spare the machine's member, or diag.None.
func (s Situation) mayLoseMember(r removed) diag.Message {
	// Removing a member that is down needs only the quorum, or two dead ones would block each other.
	if r.listed && !s.Etcd.Joined[r.name] && (s.Spec.Node.Gone || core.NeedsRepair(s.In, s.Next, r.name)) {
		return core.QuorumWithoutMember(s.Etcd, r.member.ID)
	}
	for _, member := range s.Etcd.Members {
		on := s.Etcd.Machine[member.ID]
		if !member.Learner && on != r.name && (on == "" || !s.Etcd.Joined[on]) {
			remove := remedy.Run("talosctl etcd remove-member %s", core.HexID(member.ID))
			if on != "" {
				remove = core.RemoveIfDown(s.In, on)
			}
			return diag.Newf("%s: %s is unavailable", core.CountMembers(s.Etcd), cmp.Or(on, member.Name, core.HexID(member.ID))).
				With(remedy.Do("repair it first"), remove.When("if it is permanently down"))
		}
	}
	if !r.listed {
		return diag.None
	}
	if !s.Spec.Node.Gone && !s.Etcd.Joined[r.name] && r.seen.Mode == talos.ModeConfigured && !r.member.Learner {
		return diag.Newf("%s: %s itself is unavailable", core.CountMembers(s.Etcd), r.name).
			With(remedy.Do("repair it"), remedy.Do("shut it down permanently").Then(core.RemoveGone(r.name)))
	}
	return core.QuorumWithoutMember(s.Etcd, r.member.ID)
}

// lastWorker guards the last machine on which pods may run.
func (s Situation) lastWorker(name string) diag.Message {
	if s.In.Cluster.Object.Spec.ControlPlanesSchedulable() {
		return diag.None
	}
	for _, m := range s.In.Cluster.Machines {
		if other := m.Metadata.Name; other != name && !core.IsControlPlane(m) && m.Spec.Approved && !s.In.Record(other).Removed {
			return diag.None
		}
	}
	return diag.Newf("%s is the last worker, and control planes are not schedulable (spec.controlPlane.schedulable: false)", name).
		With(remedy.Edit("approve another worker first"))
}

// NextRemove drains the machine, removes it from etcd, wipes it and deletes its Node. The order
// keeps it from rejoining etcd after a power cycle, and its kubelet from recreating the Node.
func NextRemove(s Situation) move {
	r := s.removed()
	s.report(r.name, "Removing", diag.Newf("removing %s (operation %s)", r.name, s.Op.Name))
	wiped := r.answers && r.seen.Mode == talos.ModeMaintenance || s.Spec.Node.Gone
	if r.answers {
		s.Op.SilentSince, s.Op.Heartbeat = time.Time{}, time.Time{}
	}
	if s.sent(core.ActResetMachine) == 0 {
		if m, out := s.takenOut(r, wiped); !out {
			return m
		}
	}
	if !wiped && s.sent(core.ActDeleteNode) == 0 && !s.off() {
		if m, done := s.wipe(r); !done {
			return m
		}
	}
	if s.Spec.Node.EraseSystemDisk && wiped && r.seen.Preinstalled != fact.No {
		return s.unerased(r)
	}
	return s.deleteNode(r)
}

// unerased handles a machine that is in maintenance mode, but has not shown that Talos is erased.
func (s Situation) unerased(r removed) move {
	if r.seen.Preinstalled == fact.Unknown {
		m, _ := s.unwiped(r, "cannot read the disks of "+r.name)
		return m
	}
	return s.fail(r.name, diag.Newf("%s has lost its config, but a disk still holds Talos", r.name).With(
		remedy.Do("erase or detach that disk").Then(remedy.Resume),
		remedy.Cancel.Then(remedy.Run("ichor node remove %s", r.name).As("remove the machine without --erase-system-disk")),
	))
}

// takenOut drains the machine and removes it from etcd, and reports whether both are done. If it
// rejoins under another ID before the wipe, it is removed again.
func (s Situation) takenOut(r removed, wiped bool) (move, bool) {
	if s.Op.Left && r.listed {
		s.Op.Left = false
	}
	x, from := s.disruption(checkRemoval), steps.StageCheck
	if s.Op.Left || s.sent(core.ActRemoveMember) > 0 {
		from = steps.StageDrain
	} else if s.Spec.Node.Gone && s.In.Kubernetes == nil {
		return move{Step: stepDrain, needKubernetes: true}, false
	}
	if wiped {
		x.Drain = nil
	}
	if step := steps.Disrupt(s.Decision, x, from); step.Stage != steps.StageCall {
		return s.prepare(step), false
	}
	if s.Op.Left {
		return move{}, true
	}
	if m, out := s.leave(r); !out {
		if m.Wait != diag.None && s.Op.Step == stepLeave && s.timedOut(s.In.Timing.Return) {
			return s.fail(r.name, diag.Newf("could not remove %s from etcd within %s: %s", r.name, s.In.Timing.Return, m.Wait).
				With(remedy.Do("fix the cause").Then(remedy.Resume))), false
		}
		return m, false
	}
	s.Op.Left = true
	return move{}, true
}

// checkRemoval also requires that a machine that is declared gone sends no heartbeats.
func checkRemoval(s Situation) (refuse, wait diag.Message) {
	if refuse, wait = RefuseRemove(s); refuse == diag.None && wait == diag.None && s.Spec.Node.Gone {
		refuse = s.Runs(s.Spec.Node.MachineRef.Name)
	}
	return refuse, wait
}

// Runs returns a refusal if Kubernetes suggests that a machine declared gone is still running. While
// etcd has an alarm, a Node keeps its last status and proves nothing.
func (s Situation) Runs(name string) diag.Message {
	if node, known := core.NodeOf(s.In, name); s.In.Kubernetes.Problem == "" && known && node.Ready == fact.Yes && !s.Etcd.ReadOnly() {
		return diag.Newf("%s still sends heartbeats to Kubernetes (its Node is Ready), so it cannot be removed as gone", name).
			With(remedy.Do("power it off"), remedy.Run("ichor node remove %s", name).As("sign a removal without --gone"))
	}
	if doubt := s.In.Kubernetes.Doubts[name]; doubt != "" {
		return diag.New("cannot tell whether it is still running: " + doubt)
	}
	return diag.None
}

// leave removes the machine's etcd member through another control plane. It verifies the member's
// identity first, because removing the wrong one would cost a vote.
func (s Situation) leave(r removed) (move, bool) {
	if !r.controlPlane {
		return move{}, true
	}
	if !s.Etcd.Known && s.beforeEtcd() && s.Spec.Node.Gone {
		return move{}, true
	}
	if !s.Etcd.Known {
		return move{Step: stepLeave, Wait: diag.New("waiting for a control plane to return the etcd member list")}, false
	}
	if !r.listed {
		if member, may := s.Etcd.MayHold(r.name); may {
			return s.fail(r.name, diag.Newf("etcd has a member that matches no machine (%s) and may belong to %s", member, r.name).
				With(remedy.Do("remove or repair it manually").Then(remedy.Resume))), false
		}
		return move{}, true
	}
	if why := s.identity(r); why != diag.None {
		return s.fail(r.name, why), false
	}
	asked := s.sent(core.ActRemoveMember)
	switch due, over := Repeated(asked, s.Since(), s.In.Timing.Return); {
	case over:
		return s.fail(r.name, diag.Newf("etcd did not remove member %s (%s) after %s and %d requests: %s",
			core.HexID(r.member.ID), r.name, s.In.Timing.Return, asked, cmp.Or(s.Op.Answer, diag.New("no response"))).
			With(remedy.Do("check etcd").Then(remedy.Resume))), false
	case s.Since() < due:
		return move{Step: stepLeave, Wait: diag.Newf("etcd did not remove member %s (%s) after %d requests: %s; retrying at %s",
			core.HexID(r.member.ID), r.name, asked,
			cmp.Or(s.Op.Answer, diag.New("no response")), s.Op.StepSince.Add(due).Format("15:04:05Z"))}, false
	}
	act := steps.RemoveMemberAction(s.In, s.Etcd, s.Eligible, r.name, r.member,
		fmt.Sprintf("removing %s from etcd (member %s) for operation %s", r.name, core.HexID(r.member.ID), s.Op.Name))
	if act == nil {
		return move{Step: stepLeave, Wait: diag.Newf("no other control plane is available to remove %s from etcd", r.name)}, false
	}
	s.Op.Member, act.Attempt = core.HexID(r.member.ID), asked+1
	return move{Step: stepLeave, act: act}, false
}

// identity returns why the listed member may not be the machine's, or diag.None.
func (s Situation) identity(r removed) diag.Message {
	id := core.HexID(r.member.ID)
	if r.answers && r.seen.Mode == talos.ModeConfigured && r.seen.Etcd.MemberID != 0 {
		if r.seen.Etcd.MemberID != r.member.ID {
			return diag.Newf("etcd lists member %s for %s, but the machine reports member %s", id, r.name, core.HexID(r.seen.Etcd.MemberID)).
				With(remedy.Do("check etcd before removing anything"))
		}
		return diag.None
	}
	memory := s.Next.Machines[r.name]
	if memory.MemberID == id {
		return diag.None
	}
	// A learner has no name until its etcd has started.
	nameFits := strings.EqualFold(r.member.Name, s.In.Hostname(r.name)) || r.member.Learner && r.member.Name == ""
	if memory.MemberID == "" && nameFits && core.ContainsAny(core.MemberHosts(r.member), s.In.Addresses(r.name)) {
		return diag.None
	}
	return diag.Newf("cannot confirm that member %s (%s) belongs to %s (recorded member: %s)",
		id, cmp.Or(r.member.Name, "unnamed"), r.name, cmp.Or(memory.MemberID, "none")).
		With(remedy.Run("talosctl -n %s etcd remove-member %s", core.Host(s.In.Endpoint(s.Etcd.Source)), id).As("remove it manually"))
}

// off reports whether the machine was already found to be off after its wipe.
func (s Situation) off() bool { return s.sent(core.ActResetMachine) > 0 && s.Op.Step == StepDelete }

// WipedBy names what a removal wipes.
func WipedBy(node schema.NodeOperation) string {
	if node.EraseSystemDisk {
		return "the whole system disk"
	}
	return "STATE and EPHEMERAL"
}

// wipe resets the machine, and reports whether that is done.
func (s Situation) wipe(r removed) (move, bool) {
	switch sent := s.sent(core.ActResetMachine); {
	case sent > 0 && !r.answers:
		return s.silent(r)
	case r.seen.BootID == "" && r.answers:
		return s.unwiped(r, fmt.Sprintf("cannot read the boot ID of %s (%s)", r.name, cmp.Or(r.seen.Problem, "no reason given")))
	case sent > 0 && r.seen.BootID != s.Op.BootID:
		return s.fail(r.name, stillConfigured(s.In, r.name, r.seen)), false
	case sent >= 2:
		return s.fail(r.name, diag.Newf("%s is still configured and has not rebooted after two wipe requests", r.name).
			With(resetByHand(s.In, r.name).Then(remedy.Resume))), false
	case !r.answers:
		return s.unwiped(r, fmt.Sprintf("%s is unreachable", r.name))
	}
	s.Op.BootID = r.seen.BootID
	off := s.Spec.Node.Then != "reboot"
	after := "powers off"
	if !off {
		after = "reboots into maintenance mode"
	}
	return move{Step: stepWipe, act: &core.Action{Kind: core.ActResetMachine, Machine: r.name, UUID: r.seen.UUID, Boot: r.seen.BootID, PowerOff: off,
		WholeDisk: s.Spec.Node.EraseSystemDisk,
		Attempt:   s.sent(core.ActResetMachine) + 1, Facts: map[string]string{"boot": r.seen.BootID, "then": after},
		Why: diag.Newf("%s wipes %s and %s (operation %s)", r.name, WipedBy(*s.Spec.Node), after, s.Op.Name)}}, false
}

// silent waits for proof that a machine is off after a wipe request. The intent may have ended
// without proof, and a briefly unreachable machine must keep its Node.
func (s Situation) silent(r removed) (move, bool) {
	if s.In.Kubernetes == nil {
		return move{Step: stepWipe, needKubernetes: true}, false
	}
	off, say := GoneSilent(s.In, s.Op, r.name, s.In.Timing.Wiped)
	switch {
	case off:
		return move{}, true
	case s.Op.Step == stepWipe && s.timedOut(s.In.Timing.Wiped+2*s.In.Timing.Return) && s.In.WatchedFor(s.In.Timing.Wiped):
		return s.fail(r.name, diag.Newf("cannot confirm that %s is off after the wipe request: %s", r.name, say).
			With(remedy.Do("check the machine, and wait until it is off or in maintenance mode").Then(remedy.Resume))), false
	}
	return move{Step: stepWipe, Wait: diag.Newf("waiting for %s to finish its wipe: %s", r.name, say)}, false
}

// unwiped waits up to Timing.Return for a machine that cannot be wiped yet.
func (s Situation) unwiped(r removed, why string) (move, bool) {
	if s.Op.Step == stepWipe && s.timedOut(s.In.Timing.Return) {
		remedies := []remedy.Remedy{remedy.Do("start it").Then(remedy.Resume)}
		if !core.NodeIsReady(s.In, r.name) {
			remedies = append(remedies, remedy.Cancel.Then(core.RemoveGone(r.name)).When("if it is permanently down"))
		}
		return s.fail(r.name, diag.Newf("%s has left etcd but could not be wiped within %s: %s", r.name, s.In.Timing.Return, why).With(remedies...)), false
	}
	return move{Step: stepWipe, Wait: diag.New(why + "; waiting to wipe it")}, false
}

func stillConfigured(in *core.Input, name string, seen core.Seen) diag.Message {
	if imagename.IsCloud(seen.Installation.Platform) {
		return diag.Newf("%s rebooted and is still configured, which a config in its %s user data causes", name, seen.Installation.Platform).With(
			remedy.Do("destroy the VM").Then(remedy.Cancel).Then(core.RemoveGone(name)),
			resetByHand(in, name).Then(remedy.Resume).When("without such a config"),
		)
	}
	return diag.Newf("the wipe of %s failed: it rebooted and is still configured", name).
		With(resetByHand(in, name).Then(remedy.Resume))
}

// deleteNode deletes the machine's Node, which nothing else would, and completes the removal.
func (s Situation) deleteNode(r removed) move {
	if r.answers && r.seen.Mode == talos.ModeConfigured {
		if s.Spec.Node.Gone {
			return s.fail(r.name, diag.Newf("%s responds, so it cannot be removed as gone", r.name).
				With(remedy.Cancel.Then(remedy.Run("ichor node remove %s", r.name).As("sign a removal without --gone"))))
		}
		return s.fail(r.name, stillConfigured(s.In, r.name, r.seen))
	}
	if s.In.Kubernetes == nil {
		return move{Step: StepDelete, needKubernetes: true}
	}
	if problem := s.In.Kubernetes.Problem; problem != "" && !s.beforeEtcd() {
		if s.Op.Step == StepDelete && s.timedOut(s.In.Timing.ComeBack) {
			return s.fail(r.name, diag.Newf("%s has left the cluster, but its Node cannot be deleted: the Kubernetes API is unavailable: %s", r.name, problem).
				With(remedy.Resume.When("once the API responds")))
		}
		return move{Step: StepDelete, Wait: diag.Newf("waiting to delete the Node of %s: the Kubernetes API is unavailable: %s", r.name, problem)}
	}
	node, known := s.In.Kubernetes.Nodes[r.name]
	if why := s.Runs(r.name); why != diag.None && s.Spec.Node.Gone && s.sent(core.ActDeleteNode) == 0 {
		return s.fail(r.name, why)
	}
	if doubt := s.In.Kubernetes.Doubts[r.name]; !known && doubt != "" {
		return s.fail(r.name, diag.Newf("cannot delete the Node of %s: %s", r.name, doubt))
	}
	if known {
		asked := s.sent(core.ActDeleteNode)
		switch due, over := Repeated(asked, s.Since(), s.In.Timing.ComeBack); {
		case over:
			return s.fail(r.name, diag.Newf("could not delete the Node of %s after %s and %d requests: %s",
				r.name, s.In.Timing.ComeBack, asked, cmp.Or(s.Op.Answer, diag.New("no response"))).
				With(remedy.Do("check the Node").Then(remedy.Resume)))
		case s.Since() < due:
			return move{Step: StepDelete, Wait: diag.Newf("the Node of %s still exists after %d requests: %s; retrying at %s", r.name, asked,
				cmp.Or(s.Op.Answer, diag.New("no response")), s.Op.StepSince.Add(due).Format("15:04:05Z"))}
		}
		return move{Step: StepDelete, act: &core.Action{Kind: core.ActDeleteNode, Machine: r.name, UUID: s.In.UUID(r.name), Boot: cmp.Or(s.Op.BootID, "gone"), Node: node.Name, NodeUID: node.UID,
			Facts: map[string]string{"node": node.UID}, Attempt: asked + 1, Why: diag.Newf("deleting the Node of %s", r.name)}}
	}
	done := s.goodbye(r)
	reuse.RecordRemoval(s.Next.Machines[r.name], s.Spec.CreatedAt)
	if s.Op.Evacuation != nil {
		s.Op.Evacuation.Lifted = true // the cordon went with the Node
	}
	return move{Step: StepDelete, Done: done}
}

// resetByHand wipes a machine that Ichor cannot wipe. Talos would otherwise erase every disk.
func resetByHand(in *core.Input, name string) remedy.Remedy {
	host := core.Host(in.Endpoint(name))
	return remedy.Run("talosctl -n %s -e %s reset --graceful=false --wipe-mode system-disk", host, host)
}
