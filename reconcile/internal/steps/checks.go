package steps

import (
	"cmp"
	"fmt"
	"slices"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// Marked reports whether an ownership mark lets this Ichor manage a machine: it is empty, this
// state's, or the previous owner's between a signed adopt and the next config change.
func Marked(in *core.Input, memory *statefile.MachineState, owner string) bool {
	return owner == "" || owner == in.Mark || memory != nil && owner == memory.TakenFrom
}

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
		return core.Verdictf("NotApproved", "%s is not approved, so it is only observed; %s", name, ApproveRemedy(m))
	}
	if reason, is := core.Paused(m.Metadata); is {
		return core.Verdictf("Paused", "%s is paused: %s; no changes are made", name, cmp.Or(reason, "no reason given"))
	}
	if why, is := d.Held[name]; is {
		return core.Verdict{Reason: "ControlPlaneOverCap", Message: why}
	}
	if role := RunningRole(d.In, name); role != "" && role != m.Spec.Role {
		return core.Verdictf("ChangeRefused", "%s runs as a %s, but is declared as a %s; delete its file, add it as a %[2]s in the next commit, "+
			"and remove the machine before you change its role", name, role, m.Spec.Role)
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
	case seen.Mode == talos.ModeUnknown:
		if seen.DialProblem != "" { // Problem already names the machine and its address.
			return core.Verdict{Reason: "Unreachable", Message: seen.Problem}
		}
		return core.Verdictf("Unreachable", "%s (%s) is unreachable: %s", name, m.Spec.Endpoint, cmp.Or(seen.Problem, "no response"))
	case seen.UUID == "":
		return core.Verdictf("IdentityUnknown", "the machine at %s does not answer every read (%s), so the state of %s is unknown",
			m.Spec.Endpoint, cmp.Or(seen.Problem, "no reason given"), name)
	}
	if other := d.In.MachineWithUUID(seen.UUID); other != "" && other != name {
		return core.Verdictf("WrongMachine", "the machine at %s has UUID %s, so it is %s and not %s; correct spec.endpoint of both", m.Spec.Endpoint, seen.UUID, other, name)
	}
	return core.Verdictf("WrongMachine", "the machine at %s has UUID %s, but %s is declared with %s; %s",
		m.Spec.Endpoint, seen.UUID, name, m.Spec.UUID, core.WrongMachineRemedy)
}

// Eligible reports whether a machine may be changed: not excluded, and observed to be managed.
func (d *Decision) Eligible(name string) bool {
	m := d.In.Cluster.Machine(name)
	if m == nil || !d.Excluded(m).None() || !d.Next.Machines[name].Managed {
		return false
	}
	seen, ok := d.In.Observed(name)
	return ok && seen.Mode == talos.ModeConfigured && seen.Config.Active != "" && Marked(d.In, d.Next.Machines[name], seen.Config.Owner)
}

// A machine that booted with a bad config never becomes healthy, so the reboot that brings the
// corrected config cannot require health.

// repairedByReboot reports whether a failing machine has the desired config staged.
func (d *Decision) repairedByReboot(name string) bool {
	seen, _ := d.In.Observed(name)
	stored := cmp.Or(seen.Config.Persistent, seen.PersistentDigest)
	staged := stored != "" && stored != cmp.Or(seen.Config.Active, seen.ActiveDigest)
	return staged && stored == d.Next.Machines[name].PersistentDigest && core.NeedsRepair(d.In, d.Next, name)
}

// CheckRepair is CheckReboot for such a machine. A running etcd member keeps its protection.
func (d *Decision) CheckRepair(m *schema.TalosMachine) (refuse, wait string) {
	if name := m.Metadata.Name; core.IsControlPlane(m) && !d.Etcd.Stopped[name] {
		return d.CheckControlPlane(name)
	}
	return "", ""
}

// CheckFailing checks a signed reboot, shutdown or upgrade of a machine that needs repair. The
// health of the cluster is no condition, because this machine may be the reason that it is
// unhealthy. Only etcd's quorum and the last API server are protected.
func (d *Decision) CheckFailing(m *schema.TalosMachine) (refuse, wait string) {
	name := m.Metadata.Name
	switch {
	case !core.IsControlPlane(m) || d.Etcd.Stopped[name] || d.Etcd.Lost:
		return "", ""
	case !d.Etcd.Known || d.Etcd.Split != "":
		return d.CheckControlPlane(name)
	}
	if why := core.QuorumWithout(d.Etcd, name); why != "" {
		return why + "; repair the other members first", ""
	}
	return "", core.OtherAPIServerDown(d.In, d.Next, d.Wanted, name)
}

// CheckSignedReboot is CheckReboot for an operation, which may also reboot a failing machine.
func (d *Decision) CheckSignedReboot(m *schema.TalosMachine, skipDrain bool) (refuse, wait string) {
	name := m.Metadata.Name
	seen, refuse := d.CheckManaged(m)
	up := seen.Stage == "running" || seen.Stage == "booting"
	switch {
	case refuse != "" || seen.BootID == "":
		return d.CheckReboot(m, skipDrain)
	case d.repairedByReboot(name):
		return d.CheckFailing(m)
	case core.RunsReady(seen) || !core.Bootstrapped(d.Next) || !up:
		return d.CheckReboot(m, skipDrain)
	case !core.NeedsRepair(d.In, d.Next, name):
		return "", fmt.Sprintf("%s is not Ready and may still be starting; it is rebooted once it is Ready or has failed for %s",
			name, core.FormatDuration(d.In.Timing.Patience))
	case !core.IsControlPlane(m) && acceptsPods(d.In, name):
		return d.CheckCapacity(name, schema.ActionReboot, skipDrain), ""
	}
	return d.CheckFailing(m)
}

// CheckReboot checks the guards shared by signed and rollout reboots.
func (d *Decision) CheckReboot(m *schema.TalosMachine, skipDrain bool) (refuse, wait string) {
	name := m.Metadata.Name
	seen, refuse := d.CheckManaged(m)
	switch {
	case refuse != "":
		return refuse, ""
	case seen.BootID == "":
		return fmt.Sprintf("cannot read the boot ID of %s, which is needed to confirm a reboot: %s", name, cmp.Or(seen.Problem, "no reason given")), ""
	case d.repairedByReboot(name):
		return d.CheckRepair(m)
	case !core.RunsReady(seen):
		return fmt.Sprintf("%s is not Ready: %s", name, core.Unhealthy(d.In, d.Next, name)), ""
	}
	if core.IsControlPlane(m) {
		return d.CheckControlPlane(name)
	}
	return d.CheckCapacity(name, schema.ActionReboot, skipDrain), ""
}

// CheckManaged returns a machine's observation, and a refusal unless it is configured and managed.
func (d *Decision) CheckManaged(m *schema.TalosMachine) (core.Seen, string) {
	name := m.Metadata.Name
	seen, ok := d.In.Observed(name)
	switch {
	case !ok:
		return seen, d.Unobserved(m).Message
	case seen.Mode != talos.ModeConfigured:
		return seen, fmt.Sprintf("%s is in maintenance mode", name)
	case !d.Eligible(name):
		return seen, fmt.Sprintf("%s is not managed by this Ichor instance (%s); adopt it first ('ichor node adopt %s')", name, d.WhyUnmanaged(name, seen), name)
	}
	return seen, ""
}

// WhyUnmanaged returns why Ichor may not change a reachable machine.
func (d *Decision) WhyUnmanaged(name string, seen core.Seen) string {
	switch {
	case !Marked(d.In, d.Next.Machines[name], seen.Config.Owner):
		return "another instance manages it"
	case seen.Config.Active == "":
		return "its config cannot be read"
	}
	return "it was configured outside Ichor and differs from Git"
}

// CheckControlPlane returns why a control plane must not be interrupted. wait is a temporary cause.
func (d *Decision) CheckControlPlane(name string) (refuse, wait string) {
	if !core.Bootstrapped(d.Next) {
		return "control planes cannot be interrupted before etcd is bootstrapped", ""
	}
	if count := d.In.Cluster.Object.Spec.ControlPlane.Count; len(d.Etcd.Members) > count && !d.Etcd.ReadOnly() {
		return "", fmt.Sprintf("etcd has %d members and count is %d, so control planes cannot be interrupted; "+
			"%s", len(d.Etcd.Members), count, core.FinishReplacement)
	}
	if why := core.QuorumWithout(d.Etcd, name); why != "" {
		if d.Etcd.Voters() == 2 {
			why += "; add a third control plane"
		}
		return why, ""
	}
	if ok, why := d.Etcd.Intact(d.Wanted); !ok {
		return fmt.Sprintf("%s: %s; wait until etcd is healthy, or repair it", core.CountMembers(d.Etcd), why), ""
	}
	return "", core.OtherAPIServerDown(d.In, d.Next, d.Wanted, name)
}

// CheckCapacity returns a refusal if no other Ready machine can take the machine's pods.
func (d *Decision) CheckCapacity(name, action string, skipDrain bool) string {
	if skipDrain || drained(d.Next, name) || hasRoom(d.In, name) {
		return ""
	}
	remedy := "start or uncordon another machine first"
	if slices.ContainsFunc(d.In.Cluster.Machines, func(m *schema.TalosMachine) bool { return m.Metadata.Name != name && core.TakesPods(d.In, m) }) {
		remedy += ", or remove a taint"
	}
	if !PodsCanMoveAsDeclared(d.In.Cluster, d.Next, name) {
		if d.In.Cluster.Object.Spec.Rollout.Drain.SkipLoneWorker {
			return ""
		}
		remedy = "add a worker, or set spec.rollout.drain.skipLoneWorker"
	}
	return fmt.Sprintf("no other Ready machine can take the pods of %s; %s; %s", name, remedy, SkipDrainHint(action, name))
}

// FailedDrainHint is the remedy for a drain that has failed. Skipping the drain does not help a
// machine that is unreachable.
func FailedDrainHint(in *core.Input, action, machine string) string {
	if _, responds := in.Observed(machine); !responds {
		return "start it; " + core.RemoveGoneHint(machine)
	}
	return SkipDrainHint(action, machine)
}

func SkipDrainHint(action, machine string) string {
	return fmt.Sprintf("to proceed without a drain, run 'ichor node %s %s --skip-drain'", action, machine)
}
