package steps

import (
	"cmp"
	"slices"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/exclusion"
	"ichor.maesh.dev/talos"
)

// Excluded returns why a machine must be left alone regardless of its health, if it must.
func (d *Decision) Excluded(m *schema.TalosMachine) core.Verdict {
	name := m.Metadata.Name
	if d.Next.Machines[name].Removed {
		return d.removedVerdict(name)
	}
	if op := core.Removing(d.Next, name); op != nil {
		return core.Verdictf("Removing", "%s is being removed (%s): %s", name, op.Name, op.Message)
	}
	if !m.Spec.Approved {
		return core.Verdictf("NotApproved", "%s is not approved, so it is only observed", name).
			With(Approve(name), approveInstalled)
	}
	if reason, is := core.Paused(m.Metadata); is {
		return core.Verdictf("Paused", "%s is paused: %s; no changes are made", name, cmp.Or(reason, "no reason given"))
	}
	if why, is := d.Held[name]; is {
		if d.TakenOut() == name {
			why = why.Bare().With(d.FinishReplacement()...)
		}
		return core.Verdict{Reason: "ControlPlaneOverCap", Message: why}
	}
	if role := RunningRole(d.In, name); role != "" && role != m.Spec.Role {
		return core.Verdictf("ChangeRefused", "%s runs as a %s, but is declared as a %s", name, role, m.Spec.Role).
			With(remedy.Edit("delete its file, add it as a %s in the next commit, and remove the machine before you change its role", role))
	}
	return core.Verdict{}
}

// RunningRole returns the role that a configured machine shows, or "" if that is unknown.
func RunningRole(in *core.Input, name string) schema.Role {
	seen, _ := in.Observed(name)
	if seen.Mode != talos.ModeConfigured {
		return ""
	}
	switch seen.MachineType {
	case "worker":
		return schema.RoleWorker
	case "controlplane", "init":
		return schema.RoleControlPlane
	}
	return ""
}

// Unobserved returns the verdict for a machine that is unreachable or has the wrong identity.
func (d *Decision) Unobserved(m *schema.TalosMachine) core.Verdict {
	name := m.Metadata.Name
	seen, looked := d.In.Seen[name]
	switch {
	case !looked:
		return core.Verdictf("NotLookedAt", "%s has not been probed yet", name)
	case seen.Mode == talos.ModeUnknown && exclusion.Recorded(d.Next.Machines[name]):
		return core.Verdictf("Unreachable", "%s (%s) is unreachable, and a restore excluded it", name, m.Spec.Endpoint).With(core.KeepOff)
	case seen.Mode == talos.ModeUnknown && d.mayBeExcluded(m):
		return core.Verdictf("Unreachable", "%s (%s) is unreachable, and the running etcd does not list it", name, m.Spec.Endpoint).
			With(core.KeepOff.When("if a restore has excluded it"), remedy.Do("start it, and check its network and spec.endpoint").When("otherwise"))
	case seen.Mode == talos.ModeUnknown:
		message := diag.Newf("%s (%s) is unreachable: %s", name, m.Spec.Endpoint, cmp.Or(seen.Problem, "no response"))
		if seen.DialProblem != "" { // Problem already names the machine and its address.
			message = diag.New(seen.Problem)
		}
		return core.Verdict{Reason: "Unreachable", Message: message.With(core.ConsoleAfterUpgrade(d.Next, name))}
	case seen.UUID == "":
		return core.Verdictf("IdentityUnknown", "the machine at %s does not answer every read (%s), so the state of %s is unknown",
			m.Spec.Endpoint, cmp.Or(seen.Problem, "no reason given"), name)
	}
	if other := d.In.MachineWithUUID(seen.UUID); other != "" && other != name {
		return core.Verdictf("WrongMachine", "the machine at %s has UUID %s, so it is %s and not %s", m.Spec.Endpoint, seen.UUID, other, name).
			With(remedy.Edit("correct spec.endpoint of both"))
	}
	return core.Verdictf("WrongMachine", "the machine at %s has UUID %s, but %s is declared with %s", m.Spec.Endpoint, seen.UUID, name, m.Spec.UUID).
		With(core.WrongMachineRemedy)
}

// mayBeExcluded reports whether another state's restore could have left a control plane out.
func (d *Decision) mayBeExcluded(m *schema.TalosMachine) bool {
	name := m.Metadata.Name
	memory := d.Next.Machines[name]
	unlisted := core.IsControlPlane(m) && d.Etcd.Known && !d.Etcd.Holds(name)
	installing := memory.ConfigSentTo != "" && memory.LastReconciled.IsZero()
	sharedPast := d.Next.StateID != "" || d.Next.Origin == clusterstate.OriginLost
	return unlisted && sharedPast && !installing
}

// Eligible reports whether a machine may be changed: not excluded, and observed to be managed.
func (d *Decision) Eligible(name string) bool {
	m := d.In.Cluster.Machine(name)
	if m == nil || !d.Excluded(m).None() || !d.Next.Machines[name].Managed {
		return false
	}
	seen, ok := d.In.Observed(name)
	return ok && seen.Mode == talos.ModeConfigured && seen.Config.Active != "" && core.Marked(d.In, d.Next.Machines[name], seen.Config.Owner)
}

// A machine that booted with a bad config never becomes healthy, so the reboot that brings the
// corrected config cannot require health.

// RepairedByReboot reports whether a failing machine has the desired config staged.
func (d *Decision) RepairedByReboot(name string) bool {
	seen, _ := d.In.Observed(name)
	stored := cmp.Or(seen.Config.Persistent, seen.PersistentDigest)
	staged := stored != "" && stored != cmp.Or(seen.Config.Active, seen.ActiveDigest)
	return staged && stored == d.Next.Machines[name].PersistentDigest && core.NeedsRepair(d.In, d.Next, name)
}

// CheckRepair is CheckReboot for such a machine. A running etcd member keeps its protection.
func (d *Decision) CheckRepair(m *schema.TalosMachine) (refuse, wait diag.Message) {
	if name := m.Metadata.Name; core.IsControlPlane(m) && !d.Etcd.Stopped[name] {
		return d.CheckControlPlane(name)
	}
	return diag.None, diag.None
}

// CheckFailing checks a signed reboot, shutdown or upgrade of a machine that needs repair. The
// health of the cluster is no condition, because this machine may be the reason that it is
// unhealthy. Only etcd's quorum and the last API server are protected.
func (d *Decision) CheckFailing(m *schema.TalosMachine) (refuse, wait diag.Message) {
	name := m.Metadata.Name
	switch {
	case !core.IsControlPlane(m) || d.Etcd.Stopped[name] || d.Etcd.Lost:
		return diag.None, diag.None
	case !d.Etcd.Known || d.Etcd.Split != "":
		return d.CheckControlPlane(name)
	}
	if why := core.QuorumWithout(d.Etcd, name); why != "" {
		return diag.New(why).With(remedy.Do("repair the other members first")), diag.None
	}
	return diag.None, core.OtherAPIServerDown(d.In, d.Next, d.Peers(), name)
}

// CheckReboot checks the guards shared by signed and rollout reboots.
func (d *Decision) CheckReboot(m *schema.TalosMachine, skipDrain bool) (refuse, wait diag.Message) {
	name := m.Metadata.Name
	seen, refuse := d.CheckManaged(m)
	switch {
	case refuse != diag.None:
		return refuse, diag.None
	case seen.BootID == "":
		return diag.Newf("cannot read the boot ID of %s, which is needed to confirm a reboot: %s", name, cmp.Or(seen.Problem, "no reason given")), diag.None
	case d.RepairedByReboot(name):
		return d.CheckRepair(m)
	case !core.RunsReady(seen):
		return diag.Newf("%s is not Ready: %s", name, core.Unhealthy(d.In, d.Next, name)), diag.None
	}
	if core.IsControlPlane(m) {
		return d.CheckControlPlane(name)
	}
	return d.CheckCapacity(name, schema.ActionReboot, skipDrain), diag.None
}

// CheckManaged returns a machine's observation, and a refusal unless it is configured and managed.
func (d *Decision) CheckManaged(m *schema.TalosMachine) (core.Seen, diag.Message) {
	name := m.Metadata.Name
	seen, ok := d.In.Observed(name)
	switch {
	case !ok:
		return seen, d.Unobserved(m).Message
	case seen.Mode != talos.ModeConfigured:
		return seen, diag.Newf("%s is in maintenance mode", name)
	case !d.Eligible(name):
		return seen, diag.Newf("%s is not managed by this Ichor instance (%s)", name, d.WhyUnmanaged(name)).
			With(core.AdoptFirst(d.Next.Machines[name], name)...)
	}
	return seen, diag.None
}

// WhyUnmanaged returns why Ichor may not change a machine.
func (d *Decision) WhyUnmanaged(name string) string {
	seen, responds := d.In.Observed(name)
	switch {
	case !responds:
		return "it is unreachable"
	case !core.Marked(d.In, d.Next.Machines[name], seen.Config.Owner):
		return "another instance manages it"
	case seen.Config.Active == "":
		return "its config cannot be read"
	}
	return "it was configured outside Ichor and differs from Git"
}

// CheckControlPlane returns why a control plane must not be interrupted. wait is a temporary cause.
func (d *Decision) CheckControlPlane(name string) (refuse, wait diag.Message) {
	if !core.Bootstrapped(d.Next) {
		return diag.New("control planes cannot be interrupted before etcd is bootstrapped"), diag.None
	}
	if count := d.In.Cluster.Object.Spec.ControlPlane.Count; len(d.Etcd.Members) > count && !d.Etcd.ReadOnly() {
		return diag.None, diag.Newf("etcd has %d members and count is %d, so control planes cannot be interrupted", len(d.Etcd.Members), count).
			With(d.FinishReplacement()...)
	}
	if why := diag.New(core.QuorumWithout(d.Etcd, name)); why != diag.None {
		if d.Etcd.Voters() == 2 {
			why = why.With(d.LeaveTwoVoters(name))
		}
		return why, diag.None
	}
	excused := d.LateJoiners()
	// A rollback opens no port that was closed before the change.
	futile := d.Next.FlightOf(name).Rollback != nil && d.etcdWasClosedBefore()
	if d.RepairedByReboot(name) && !futile {
		excused = append(excused, name) // Its member may be unhealthy until this reboot.
	}
	if ok, why := d.Etcd.Intact(d.Wanted, excused...); !ok {
		return diag.Newf("%s: %s", core.CountMembers(d.Etcd), why).With(remedy.Do("wait until etcd is healthy, or repair it")), diag.None
	}
	return diag.None, core.OtherAPIServerDown(d.In, d.Next, d.Peers(), name)
}

// etcdWasClosedBefore reports whether a control plane that has yet to get the config in Git closes a port of etcd.
func (d *Decision) etcdWasClosedBefore() bool {
	return slices.ContainsFunc(core.ClosingEtcd(d.In), func(name string) bool {
		view := d.In.Seen[name].Config
		return view.Active != view.Wanted
	})
}

// CheckCapacity returns a refusal if no other Ready machine can take the machine's pods.
func (d *Decision) CheckCapacity(name, action string, skipDrain bool) diag.Message {
	if skipDrain || drained(d.Next, name) || hasRoom(d.In, name) {
		return diag.None
	}
	makeRoom := remedy.Do("start or uncordon another machine first")
	if slices.ContainsFunc(d.In.Cluster.Machines, func(m *schema.TalosMachine) bool { return m.Metadata.Name != name && core.TakesPods(d.In, m) }) {
		makeRoom = remedy.Do("start or uncordon another machine first, or remove a taint")
	}
	if !PodsCanMoveAsDeclared(d.In.Cluster, d.Next, name) {
		if d.In.Cluster.Object.Spec.Rollout.Drain.SkipLoneWorker {
			return diag.None
		}
		makeRoom = remedy.Edit("add a worker, or set spec.rollout.drain.skipLoneWorker")
	}
	return diag.Newf("no other Ready machine can take the pods of %s", name).
		With(makeRoom, SkipDrainRemedy(core.NodeAction(action, name)))
}

// SkipDrainRemedy runs an operation without its drain.
func SkipDrainRemedy(operation remedy.Remedy) remedy.Remedy {
	return operation.Flag("--skip-drain").When("to proceed without a drain")
}
