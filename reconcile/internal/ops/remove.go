package ops

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/internal/installation/imagename"
	"ichor.maesh.dev/internal/plural"
	"ichor.maesh.dev/internal/reuse"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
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
func RefuseRemove(s Situation) (refuse, wait string) {
	node, r := s.Spec.Node, s.removed()
	memory := s.Next.Machines[r.name]
	switch {
	case node.Confirm != r.name:
		return fmt.Sprintf("a removal of %s must set confirm: %s, but it sets %s", r.name, r.name, cmp.Or(node.Confirm, "nothing")), ""
	case memory == nil:
		return fmt.Sprintf("%s is not in Git or in the state", r.name), ""
	case memory.Removed:
		return fmt.Sprintf("%s was already removed; see 'ichor status'", r.name), ""
	case s.In.Seen[r.name].Unwitnessed:
		return "", fmt.Sprintf("%s is unreachable: %s", r.name, unwitnessedSilence)
	case node.Gone && s.In.Unidentified(r.name):
		return fmt.Sprintf("a machine responds at the address of %s but cannot be identified (%s), so %s may still be running; check it, or power it off",
			r.name,
			cmp.Or(s.In.Seen[r.name].Problem, "no reason given"), r.name), ""
	case node.Gone && r.answers:
		return fmt.Sprintf("%s responds, so it cannot be removed as gone; sign a removal without --gone", r.name), ""
	case !node.Gone && !r.answers:
		return fmt.Sprintf("%s is unreachable and cannot be wiped; start it, or, if it is permanently down, run %s", r.name,
			removeGoneCommand(r.name)), ""
	case r.seen.Mode == talos.ModeMaintenance && memory.ConfigSentTo != "" && memory.ConfigSentTo == r.seen.Fingerprint && memory.Ready.Reason == "Configuring":
		return "", fmt.Sprintf("waiting for %s to finish its install, so that it can be wiped", r.name)
	case !r.controlPlane && steps.RunningRole(s.In, r.name) == schema.RoleControlPlane:
		return fmt.Sprintf("%s runs as a control plane, but is known as a worker, so etcd's quorum cannot be checked; "+
			"cancel this operation, and declare it as a control plane", r.name), ""
	case node.EraseSystemDisk && r.seen.Installation.VolumeDisks != "":
		return fmt.Sprintf("%s also has system volumes on %s, which Talos would erase whole; "+
			"cancel this operation, and remove the machine without --erase-system-disk", r.name, r.seen.Installation.VolumeDisks), ""
	case node.EraseSystemDisk && r.seen.Mode == talos.ModeMaintenance && r.seen.Preinstalled != talos.No:
		return fmt.Sprintf("%s is in maintenance mode, in which Talos cannot erase its system disk; "+
			"cancel this operation, and erase or detach the disk, or remove the machine without --erase-system-disk", r.name), ""
	case !node.Gone && r.seen.Mode == talos.ModeConfigured && r.seen.BootID == "":
		return fmt.Sprintf("cannot read the boot ID of %s: %s", r.name, cmp.Or(r.seen.Problem, "no reason given")), ""
	case !node.Gone && r.seen.Mode == talos.ModeConfigured && r.seen.Config.Active == "" && r.seen.Active == nil:
		return fmt.Sprintf("cannot read the config of %s (%s) to check whether another Ichor instance manages it", r.name,
			cmp.Or(r.seen.Problem, "no reason given")), ""
	case !node.Gone && r.seen.Mode == talos.ModeConfigured && !steps.Marked(s.In, memory, r.seen.Config.Owner):
		return fmt.Sprintf("%s is managed by another Ichor instance", r.name), ""
	}
	// It would stall with the lock, which the repair of etcd needs. A dead member may be in the way of that.
	if s.Etcd.ReadOnly() && (!r.controlPlane || !node.Gone) && !s.Op.Left {
		return "", s.writesRefused()
	}
	if r.controlPlane {
		return s.mayLoseControlPlane(r)
	}
	if node.Gone {
		return "", "" // It runs no pods, even if it is the last worker.
	}
	return s.lastWorker(r.name), ""
}

// mayLoseControlPlane returns why a control plane's removal is refused or must wait.
func (s Situation) mayLoseControlPlane(r removed) (refuse, wait string) {
	if s.Etcd.Split != "" {
		return s.Etcd.Split + "; inspect both, and restore one from a backup", ""
	}
	record := s.Next.Bootstrap
	bootstraps := s.Next.Origin == statefile.OriginNew && (record == nil || record.Done.IsZero())
	if !s.Etcd.Known && !bootstraps {
		return "cannot check etcd's quorum, because no control plane returns a member list; wait for etcd, or restore it", ""
	}
	left := 0
	for _, name := range s.Wanted {
		if name != r.name {
			left++
		}
	}
	count := s.In.Cluster.Object.Spec.ControlPlane.Count
	switch {
	case left == 0:
		return fmt.Sprintf("%s is the last control plane and cannot be removed", r.name), ""
	case !s.Spec.Node.Gone && left < count:
		return fmt.Sprintf("count is %d, and removing %s would leave %d approved; approve another control plane first, or lower spec.controlPlane.count",
			count, r.name, left), ""
	case !s.Etcd.Known && s.beforeEtcd() && s.Spec.Node.Gone:
		return "", "" // It would block the bootstrap. Nothing is lost or sent.
	case !s.Etcd.Known:
		return "", fmt.Sprintf("waiting for etcd to be bootstrapped before removing %s", r.name)
	}
	if s.Etcd.Voters() == 1 && s.Etcd.Joined[r.name] {
		return "", s.awaitReplacement(r.name, count)
	}
	if refuse = s.mayLoseMember(r); refuse != "" {
		return refuse, ""
	}
	wait = s.awaitReplacement(r.name, count)
	if wait != "" {
		return "", wait
	}
	return s.checkEndpointMoved(r)
}

// awaitReplacement returns why a healthy member must stay for now: without it, fewer than count
// would vote, or one of those does not serve the Kubernetes API yet.
func (s Situation) awaitReplacement(name string, count int) string {
	_, healthy, _ := s.Etcd.Quorum()
	if !s.Etcd.Joined[name] {
		return ""
	}
	if healthy > count {
		voters := slices.DeleteFunc(slices.Clone(s.Wanted), func(other string) bool { return !s.Etcd.Joined[other] })
		return core.OtherAPIServerDown(s.In, s.Next, voters, name)
	}
	joining := slices.DeleteFunc(slices.Clone(s.Wanted), func(other string) bool { return s.Etcd.Joined[other] })
	return fmt.Sprintf("waiting for the replacement (%s) to vote in etcd: without %s there would be %s, and count is %d; "+
		"'ichor status' shows why it has not joined, and 'ichor operation cancel %s' withdraws the removal",
		strings.Join(joining, ", "), name, plural.Count(healthy-1, "voting member"), count, core.OperationArgs(s.In.Cluster.Name(), s.Op))
}

func removeGoneCommand(machine string) string {
	return fmt.Sprintf("'ichor node remove %s --gone'", machine)
}

// beforeEtcd reports whether the cluster is new and no bootstrap was attempted.
func (s Situation) beforeEtcd() bool { return beforeBootstrap(s.Next) }

func beforeBootstrap(s *statefile.State) bool {
	return s.Origin == statefile.OriginNew && s.Bootstrap == nil && s.Intent == nil
}

// mayLoseMember returns why etcd cannot spare the machine's member, or "".
func (s Situation) mayLoseMember(r removed) string {
	// Removing a member that is down needs only the quorum, or two dead ones would block each other.
	if r.listed && !s.Etcd.Joined[r.name] && (s.Spec.Node.Gone || core.NeedsRepair(s.In, s.Next, r.name)) {
		return core.QuorumWithoutMember(s.Etcd, r.member.ID)
	}
	for _, member := range s.Etcd.Members {
		on := s.Etcd.Machine[member.ID]
		if !member.Learner && on != r.name && (on == "" || !s.Etcd.Joined[on]) {
			remove := "'talosctl etcd remove-member " + core.HexID(member.ID) + "'"
			if on != "" {
				remove = removeGoneCommand(on)
			}
			return fmt.Sprintf("%s: %s is unavailable; repair it first, or run %s if it is permanently down", core.CountMembers(s.Etcd),
				cmp.Or(on, member.Name, core.HexID(member.ID)), remove)
		}
	}
	if !r.listed {
		return ""
	}
	if !s.Spec.Node.Gone && !s.Etcd.Joined[r.name] && r.seen.Mode == talos.ModeConfigured && !r.member.Learner {
		return fmt.Sprintf("%s: %s itself is unavailable; repair it, or shut it down permanently and run %s", core.CountMembers(s.Etcd), r.name,
			removeGoneCommand(r.name))
	}
	return core.QuorumWithoutMember(s.Etcd, r.member.ID)
}

// lastWorker guards the last machine on which pods may run.
func (s Situation) lastWorker(name string) string {
	if s.In.Cluster.Object.Spec.ControlPlanesSchedulable() {
		return ""
	}
	for _, m := range s.In.Cluster.Machines {
		if other := m.Metadata.Name; other != name && !core.IsControlPlane(m) && m.Spec.Approved && !s.In.Record(other).Removed {
			return ""
		}
	}
	return fmt.Sprintf("%s is the last worker, and control planes are not schedulable (spec.controlPlane.schedulable: false); approve another worker first",
		name)
}

// NextRemove drains the machine, removes it from etcd, wipes it and deletes its Node. The order
// keeps it from rejoining etcd after a power cycle, and its kubelet from recreating the Node.
func NextRemove(s Situation) move {
	r := s.removed()
	s.report(r.name, "Removing", fmt.Sprintf("removing %s (operation %s)", r.name, s.Op.Name))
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
	if s.Spec.Node.EraseSystemDisk && wiped && r.seen.Preinstalled != talos.No {
		return s.unerased(r)
	}
	return s.deleteNode(r)
}

// unerased handles a machine that is in maintenance mode, but has not shown that Talos is erased.
func (s Situation) unerased(r removed) move {
	if r.seen.Preinstalled == talos.Unknown {
		m, _ := s.unwiped(r, "cannot read the disks of "+r.name)
		return m
	}
	return s.fail(r.name, fmt.Sprintf("%s has lost its config, but a disk still holds Talos; erase or detach that disk and resume this operation, "+
		"or cancel it and remove the machine without --erase-system-disk", r.name))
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
		if m.Wait != "" && s.Op.Step == stepLeave && s.Since() >= s.In.Timing.Return {
			return s.fail(r.name, fmt.Sprintf("could not remove %s from etcd within %s: %s; fix the cause and resume this operation",
				r.name, s.In.Timing.Return, m.Wait)), false
		}
		return m, false
	}
	s.Op.Left = true
	return move{}, true
}

// checkRemoval also requires that a machine that is declared gone sends no heartbeats.
func checkRemoval(s Situation) (refuse, wait string) {
	if refuse, wait = RefuseRemove(s); refuse == "" && wait == "" && s.Spec.Node.Gone {
		refuse = s.Runs(s.Spec.Node.MachineRef.Name)
	}
	return refuse, wait
}

// Runs returns a refusal if Kubernetes suggests that a machine declared gone is still running. While
// etcd has an alarm, a Node keeps its last status and proves nothing.
func (s Situation) Runs(name string) string {
	if node, known := core.NodeOf(s.In, name); s.In.Kubernetes.Problem == "" && known && node.Ready == kube.Yes && !s.Etcd.ReadOnly() {
		return fmt.Sprintf("%s still sends heartbeats to Kubernetes (its Node is Ready), so it cannot be removed as gone; "+
			"power it off, or sign a removal without --gone", name)
	}
	if doubt := s.In.Kubernetes.Doubts[name]; doubt != "" {
		return "cannot tell whether it is still running: " + doubt
	}
	return ""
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
		return move{Step: stepLeave, Wait: "waiting for a control plane to return the etcd member list"}, false
	}
	if !r.listed {
		if member, may := s.Etcd.MayHold(r.name); may {
			return s.fail(r.name, fmt.Sprintf("etcd has a member that matches no machine (%s) and may belong to %s; "+
				"remove or repair it manually, then resume this operation", member, r.name)), false
		}
		return move{}, true
	}
	if why := s.identity(r); why != "" {
		return s.fail(r.name, why), false
	}
	asked := s.sent(core.ActRemoveMember)
	switch due, over := Repeated(asked, s.Since(), s.In.Timing.Return); {
	case over:
		return s.fail(r.name, fmt.Sprintf("etcd did not remove member %s (%s) after %s and %d requests: %s; check etcd and resume this operation",
			core.HexID(r.member.ID), r.name,
			s.In.Timing.Return, asked, cmp.Or(s.Op.Answer, "no response"))), false
	case s.Since() < due:
		return move{Step: stepLeave, Wait: fmt.Sprintf("etcd did not remove member %s (%s) after %d requests: %s; retrying at %s",
			core.HexID(r.member.ID), r.name, asked,
			cmp.Or(s.Op.Answer, "no response"), s.Op.StepSince.Add(due).Format("15:04:05Z"))}, false
	}
	act := steps.RemoveMemberAction(s.In, s.Etcd, s.Eligible, r.name, r.member,
		fmt.Sprintf("removing %s from etcd (member %s) for operation %s", r.name, core.HexID(r.member.ID), s.Op.Name))
	if act == nil {
		return move{Step: stepLeave, Wait: fmt.Sprintf("no other control plane is available to remove %s from etcd", r.name)}, false
	}
	s.Op.Member, act.Attempt = core.HexID(r.member.ID), asked+1
	return move{Step: stepLeave, act: act}, false
}

// identity returns why the listed member may not be the machine's, or "".
func (s Situation) identity(r removed) string {
	id := core.HexID(r.member.ID)
	if r.answers && r.seen.Mode == talos.ModeConfigured && r.seen.Etcd.MemberID != 0 {
		if r.seen.Etcd.MemberID != r.member.ID {
			return fmt.Sprintf("etcd lists member %s for %s, but the machine reports member %s; check etcd before removing anything",
				id, r.name, core.HexID(r.seen.Etcd.MemberID))
		}
		return ""
	}
	memory := s.Next.Machines[r.name]
	if memory.MemberID == id {
		return ""
	}
	if memory.MemberID == "" && strings.EqualFold(r.member.Name, s.In.Hostname(r.name)) && core.ContainsAny(core.MemberHosts(r.member), s.In.Addresses(r.name)) {
		return ""
	}
	return fmt.Sprintf("cannot confirm that member %s (%s) belongs to %s (recorded member: %s); remove it manually with 'talosctl etcd remove-member %s'", id,
		cmp.Or(r.member.Name, "unnamed"), r.name, cmp.Or(memory.MemberID, "none"), id)
}

// off reports whether the machine was already found to be off after its wipe.
func (s Situation) off() bool { return s.sent(core.ActResetMachine) > 0 && s.Op.Step == StepDelete }

// wipedBy names what a removal wipes.
func wipedBy(node schema.NodeOperation) string {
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
		return s.fail(r.name, stillConfigured(r.name, r.seen)), false
	case sent >= 2:
		return s.fail(r.name, fmt.Sprintf("%s is still configured and has not rebooted after two wipe requests; "+
			"run 'talosctl reset', then resume this operation", r.name)), false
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
		Why: fmt.Sprintf("%s wipes %s and %s (operation %s)", r.name, wipedBy(*s.Spec.Node), after, s.Op.Name)}}, false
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
	case s.Op.Step == stepWipe && s.Since() >= s.In.Timing.Wiped+2*s.In.Timing.Return && s.In.WatchedFor(s.In.Timing.Wiped):
		return s.fail(r.name, fmt.Sprintf("cannot confirm that %s is off after the wipe request: %s; "+
			"check the machine, and resume this operation once it is off or in maintenance mode", r.name, say)), false
	}
	return move{Step: stepWipe, Wait: fmt.Sprintf("waiting for %s to finish its wipe: %s", r.name, say)}, false
}

// unwiped waits up to Timing.Return for a machine that cannot be wiped yet.
func (s Situation) unwiped(r removed, why string) (move, bool) {
	if s.Op.Step == stepWipe && s.Since() >= s.In.Timing.Return {
		return s.fail(r.name, fmt.Sprintf("%s has left etcd but could not be wiped within %s: %s; "+
			"start it and resume this operation, or, if it is permanently down, cancel this operation and sign a removal with --gone",
			r.name, s.In.Timing.Return, why)), false
	}
	return move{Step: stepWipe, Wait: why + "; waiting to wipe it"}, false
}

func stillConfigured(name string, seen core.Seen) string {
	if imagename.IsCloud(seen.Installation.Platform) {
		return fmt.Sprintf("%s rebooted and is still configured, which a config in its %s user data causes; "+
			"destroy the VM, cancel this operation, and run %s; without such a config, run 'talosctl reset' and resume",
			name, seen.Installation.Platform, removeGoneCommand(name))
	}
	return fmt.Sprintf("the wipe of %s failed: it rebooted and is still configured; run 'talosctl reset', then resume this operation", name)
}

// deleteNode deletes the machine's Node, which nothing else would, and completes the removal.
func (s Situation) deleteNode(r removed) move {
	if r.answers && r.seen.Mode == talos.ModeConfigured {
		if s.Spec.Node.Gone {
			return s.fail(r.name, fmt.Sprintf("%s responds, so it cannot be removed as gone; cancel this operation and sign a removal without --gone", r.name))
		}
		return s.fail(r.name, stillConfigured(r.name, r.seen))
	}
	if s.In.Kubernetes == nil {
		return move{Step: StepDelete, needKubernetes: true}
	}
	if problem := s.In.Kubernetes.Problem; problem != "" && !s.beforeEtcd() {
		if s.Op.Step == StepDelete && s.Since() >= s.In.Timing.ComeBack {
			return s.fail(r.name, fmt.Sprintf("%s has left the cluster, but its Node cannot be deleted: the Kubernetes API is unavailable: %s; "+
				"resume this operation once the API responds", r.name, problem))
		}
		return move{Step: StepDelete, Wait: fmt.Sprintf("waiting to delete the Node of %s: the Kubernetes API is unavailable: %s", r.name, problem)}
	}
	node, known := s.In.Kubernetes.Nodes[r.name]
	if why := s.Runs(r.name); why != "" && s.Spec.Node.Gone && s.sent(core.ActDeleteNode) == 0 {
		return s.fail(r.name, why)
	}
	if doubt := s.In.Kubernetes.Doubts[r.name]; !known && doubt != "" {
		return s.fail(r.name, fmt.Sprintf("cannot delete the Node of %s: %s; then resume this operation", r.name, doubt))
	}
	if known {
		asked := s.sent(core.ActDeleteNode)
		switch due, over := Repeated(asked, s.Since(), s.In.Timing.ComeBack); {
		case over:
			return s.fail(r.name, fmt.Sprintf("could not delete the Node of %s after %s and %d requests: %s; check the Node and resume this operation",
				r.name, s.In.Timing.ComeBack,
				asked, cmp.Or(s.Op.Answer, "no response")))
		case s.Since() < due:
			return move{Step: StepDelete, Wait: fmt.Sprintf("the Node of %s still exists after %d requests: %s; retrying at %s", r.name, asked,
				cmp.Or(s.Op.Answer, "no response"), s.Op.StepSince.Add(due).Format("15:04:05Z"))}
		}
		return move{Step: StepDelete, act: &core.Action{Kind: core.ActDeleteNode, Machine: r.name, UUID: s.In.UUID(r.name), Boot: cmp.Or(s.Op.BootID, "gone"), Node: node.Name, NodeUID: node.UID,
			Facts: map[string]string{"node": node.UID}, Attempt: asked + 1, Why: fmt.Sprintf("deleting the Node of %s", r.name)}}
	}
	done := s.goodbye(r)
	reuse.RecordRemoval(s.Next.Machines[r.name], s.Spec.CreatedAt)
	if s.Op.Evacuation != nil {
		s.Op.Evacuation.Lifted = true // the cordon went with the Node
	}
	return move{Step: StepDelete, Done: done}
}
