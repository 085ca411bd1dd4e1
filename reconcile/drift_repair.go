package reconcile

import (
	"cmp"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/health"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// A machine that booted with a bad config never becomes healthy, so the reboot that brings the
// corrected config cannot require health.

// repairedByReboot reports whether a failing machine has the desired config staged.
func (d *decision) repairedByReboot(name string) bool {
	seen, _ := d.in.see(name)
	stored := cmp.Or(seen.Config.Persistent, seen.PersistentDigest)
	staged := stored != "" && stored != cmp.Or(seen.Config.Active, seen.ActiveDigest)
	return staged && stored == d.next.Machines[name].PersistentDigest && needsRepair(d.in, d.next, name)
}

// mayRebootToRepair is mayReboot for such a machine. A running etcd member keeps its protection.
func (d *decision) mayRebootToRepair(m *schema.TalosMachine) (refuse, wait string) {
	if name := m.Metadata.Name; isControlPlane(m) && !d.etcd.stopped[name] {
		return d.controlPlane(name)
	}
	return "", ""
}

// noWorseAfterReboot reports whether the rollout may leave a machine that failed before its reboot
// and still does. It may depend on other machines that need the same change.
func noWorseAfterReboot(r *statefile.RolloutState, seen Seen) bool {
	var before []string
	for key := range strings.SplitSeq(r.Failing, ",") {
		component, _, _ := strings.Cut(key, "@") // Revisions start again at a boot.
		before = append(before, component)
	}
	isNew := func(p health.Problem) bool { return !slices.Contains(before, p.Component) }
	return slices.Contains(before, health.Boot) || !r.WasReady && !slices.ContainsFunc(health.Check(seen.Observation), isNew)
}

// acceptsPods reports whether a machine runs and accepts pods, whatever else fails on it.
func acceptsPods(in *Input, name string) bool {
	seen, ok := in.see(name)
	problems := health.Check(seen.Observation)
	return ok && seen.Unschedulable != talos.Yes && !problems.Has(health.Boot) && !problems.Has(health.Kubelet) && !problems.Has(health.Node)
}

// cannotDrain returns why the failure that a reboot is to repair also prevents the drain, or "".
func cannotDrain(in *Input, m *schema.TalosMachine, seen Seen) string {
	problems := health.Check(seen.Observation)
	_, listed := talos.ServiceNamed(seen.Services, health.Kubelet)
	switch {
	case problems.Has(health.Kubelet) || !listed && problems.Has(health.Boot):
		return "it was not drained, because its kubelet does not run"
	case isControlPlane(m) && len(problems) > 0 && in.Kubernetes != nil && in.Kubernetes.Problem != "":
		return "it was not drained, because the Kubernetes API is down"
	}
	return ""
}

// bootstrapAwaitsRepair reports whether etcd fails to start on the bootstrap target, and Git has a
// different config for it. The bootstrap record still rules out every other target.
func (d *decision) bootstrapAwaitsRepair() bool {
	b := d.next.Bootstrap
	if b == nil || !b.Done.IsZero() {
		return false
	}
	seen, _ := d.in.see(b.Machine)
	return seen.Etcd.Data == talos.No && seen.Etcd.Service != "Preparing" && seen.Config.NeedsReboot && needsRepair(d.in, d.next, b.Machine)
}
