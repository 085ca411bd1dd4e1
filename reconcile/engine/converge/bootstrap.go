package converge

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/activity"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/exclusion"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/installdisk"
)

// LostStateRemedies are for a cluster that Ichor must not bootstrap. Any of the control planes will do.
func LostStateRemedies(controlPlanes ...string) []remedy.Remedy {
	remedies := []remedy.Remedy{remedy.Run("ichor restore --recover-cluster").As("restore a snapshot")}
	if len(controlPlanes) > 0 {
		remedies = append(remedies, remedy.Run("ichor cluster bootstrap %s", controlPlanes[0]).When("if there is nothing to restore"))
	}
	return remedies
}

// bootstrap plans a new cluster's only Bootstrap call, on the earliest approved control plane. Every
// guard must hold in this pass's observations; anything unknown blocks it.
func bootstrap(d *steps.Decision) steps.Result {
	core.ReleaseLock(d.Next, core.LockBootstrap) // It is needed only during a call.
	started := core.AwaitsEtcd(d.Next)
	if started && !d.Next.Bootstrap.Wait.Since.IsZero() {
		trackBootstrapWait(d)
	}
	if started && awaitsCorrection(d) {
		return steps.Result{} // The rollout reports the machine's status.
	}
	var target string
	target, d.Cluster = bootstrapTarget(d)
	if started {
		d.Cluster = cmp.Or(reportBootstrapWait(d), d.Cluster)
	}
	if target == "" || d.Queued(activity.Bootstrap) != diag.None {
		return steps.Result{}
	}
	seen, _ := d.In.Observed(target)
	return steps.Result{Action: BootstrapAction(target, seen,
		fmt.Sprintf("all desired control planes (%d) are configured, booted and have no etcd data; %s was approved first", len(d.Wanted), target))}
}

// BootstrapObjection rechecks the guards against the state that will hold the intent. A signed
// bootstrap overrides backups that show an earlier cluster.
func BootstrapObjection(in core.Input, state *clusterstate.State, signed bool) diag.Message {
	in.State = state
	wanted := steps.WantedControlPlanes(&in, steps.Hold(&in, core.ViewEtcd(&in)))
	if why := CannotBootstrap(&in, state, wanted, nil); why != diag.None {
		return why
	}
	if signed {
		return diag.None
	}
	_, why, need := speaksOfPast(&in)
	if need {
		return diag.New("the backup destinations have not been listed")
	}
	return diag.New(why)
}

// CannotBootstrap describes the first guard that fails, or returns diag.None.
func CannotBootstrap(in *core.Input, next *clusterstate.State, wanted []string, says map[string]core.Verdict) diag.Message {
	if len(wanted) == 0 {
		return diag.New("no control plane is approved").With(steps.ApproveAll...)
	}
	return cmp.Or(notSeenEmpty(in, next, wanted, says), otherMembers(in, next, wanted))
}

// BootstrapMayClear reports whether a bootstrap is blocked only until the control planes have
// installed, booted and reported.
func BootstrapMayClear(d *steps.Decision) bool {
	for _, name := range d.Wanted {
		seen, _ := d.In.Observed(name)
		needsOperator := seen.Mode == talos.ModeMaintenance && d.Verdicts[name].Reason != "Configuring"
		if needsOperator || seen.Etcd.Data == fact.Yes {
			return false
		}
	}
	return notSeenEmpty(d.In, d.Next, d.Wanted, d.Verdicts) != diag.None
}

// notSeenEmpty describes the first wanted control plane that is not ready for a new etcd, or returns diag.None.
func notSeenEmpty(in *core.Input, next *clusterstate.State, wanted []string, says map[string]core.Verdict) diag.Message {
	if pending := next.LoneIntent(); pending != nil {
		return diag.Newf("the result of %s on %s is not known yet", pending.Action, pending.Machine)
	}
	for _, name := range wanted {
		seen, ok := in.Observed(name)
		memory := next.Machines[name]
		switch {
		case !ok || seen.Mode == talos.ModeUnknown:
			return diag.Newf("%s (%s) is unreachable; every desired control plane must first report that it has no etcd data",
				name, in.Endpoint(name))
		case seen.Mode != talos.ModeConfigured, memory != nil && !memory.Managed && memory.Installs:
			if v, said := says[name]; said && !v.None() {
				return diag.Newf("%s is not configured yet (%s): %s", name, v.Reason, v.Message)
			}
			return diag.Newf("%s is not configured yet", name)
		case seen.Stage != "booting" && seen.Stage != "running":
			return diag.Newf("%s is %s", name, cmp.Or(seen.Stage, "in an unknown stage"))
		case seen.Etcd.Data == fact.Unknown:
			return diag.Newf("cannot tell whether %s has etcd data: %s", name, cmp.Or(seen.Problem, "it is still booting"))
		case seen.Etcd.Data == fact.Yes:
			return diag.Newf("%s has etcd data", name)
		case !configuredByUs(in, memory, seen) || !memory.Managed:
			return diag.Newf("%s was not configured by this Ichor instance", name)
		case seen.Discovery == nil:
			return diag.Newf("cannot read the discovered members on %s: %s", name, cmp.Or(seen.Problem, "it is still booting"))
		case etcdAnswers(seen):
			return diag.Newf("etcd is already running on %s", name)
		case seen.Etcd.Service == "":
			return diag.Newf("%s does not list its etcd service: %s", name, cmp.Or(seen.Problem, "it is still booting"))
		case next.Bootstrap != nil && next.Bootstrap.Machine == name && mayStillStart(next.Bootstrap.Wait, seen):
			return diag.Newf("%s has accepted a bootstrap, and its etcd may still start", name)
		}
	}
	return diag.None
}

// otherMembers describes a machine outside wanted that may be an etcd member, or returns diag.None.
func otherMembers(in *core.Input, next *clusterstate.State, wanted []string) diag.Message {
	for _, name := range slices.Sorted(maps.Keys(next.Machines)) {
		memory := next.Machines[name]
		wasMember := memory.MemberID != "" || exclusion.Recorded(memory)
		if !wasMember || memory.Removed || slices.Contains(wanted, name) {
			continue
		}
		seen, _ := in.Observed(name)
		seenEmpty := seen.Etcd.Data == fact.No
		if seen.Mode == talos.ModeMaintenance {
			seenEmpty = !installdisk.HasSystemData(seen.Disks) // It may have lost only its config.
		}
		if !seenEmpty {
			return diag.Newf("%s was last seen as an etcd member and is not a desired control plane", name).With(
				remedy.Do("wipe it, and boot it into maintenance mode"),
				remedy.Do("see docs/repair.md#the-bootstrap-machine-is-lost").When("if it is permanently down"),
			)
		}
	}
	// Any machine with a certificate of this cluster counts, even if its UUID is unexpected.
	for _, name := range slices.Sorted(maps.Keys(in.Seen)) {
		seen := in.Seen[name]
		if slices.Contains(wanted, name) || seen.Mode != talos.ModeConfigured || !mayHoldEtcd(in, name) || seen.Etcd.Data == fact.No {
			continue
		}
		if seen.Etcd.Data == fact.Yes {
			return diag.Newf("the machine at %s (%s) has etcd data", in.Endpoint(name), name)
		}
		return diag.Newf("cannot tell whether the machine at %s (%s) has etcd data: %s", in.Endpoint(name), name,
			cmp.Or(seen.Problem, "it is still booting"))
	}
	looked := append(slices.Clone(wanted), withoutData(in, next)...)
	for _, name := range looked {
		seen, _ := in.Observed(name)
		for _, found := range seen.Discovery {
			if found.MachineType != "worker" && !Explained(in, looked, found) {
				return diag.Newf("discovery lists an unexpected control plane, %s (%s), that may be an etcd member",
					found.Name, strings.Join(found.Addresses, ", ")).
					With(remedy.Do("remove it, or wait 30 minutes for its discovery entry to expire"))
			}
		}
	}
	return diag.None
}

// withoutData returns the control planes that this Ichor configured and that have no etcd data,
// including surplus and unapproved ones. Those must not block the bootstrap: removing them requires
// etcd, so waiting would deadlock.
func withoutData(in *core.Input, next *clusterstate.State) []string {
	return slices.DeleteFunc(core.ControlPlaneNames(in), func(name string) bool {
		seen, ok := in.Observed(name)
		if !ok || !configuredByUs(in, next.Machines[name], seen) {
			return true
		}
		booted := seen.Mode == talos.ModeConfigured && (seen.Stage == "booting" || seen.Stage == "running")
		return !booted || seen.Etcd.Data != fact.No || etcdAnswers(seen)
	})
}

// configuredByUs goes by the mark in a machine's config or, without one, by its record, which may be nil.
func configuredByUs(in *core.Input, memory *clusterstate.MachineState, seen core.Seen) bool {
	if memory == nil {
		return false
	}
	return seen.Config.Owner == in.Mark || seen.Config.Owner == "" && memory.Managed
}

func etcdAnswers(seen core.Seen) bool { return seen.Etcd.MemberID != 0 || seen.Etcd.Members != nil }

// mayHoldEtcd reports whether a machine is a control plane by its reported, or else declared, role.
func mayHoldEtcd(in *core.Input, name string) bool {
	switch kind := in.Seen[name].MachineType; kind {
	case "":
		return slices.Contains(core.ControlPlaneNames(in), name)
	default:
		return kind != "worker"
	}
}

// Explained reports whether a discovered member is one of the named machines. It matches by address
// where possible, because hostnames may not be unique.
func Explained(in *core.Input, names []string, found talos.DiscoveredMember) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		return core.ContainsAny(in.Addresses(name), found.Addresses) ||
			len(found.Addresses) == 0 && found.Name != "" && strings.EqualFold(in.Hostname(name), found.Name)
	})
}

// oldestApproved returns the earliest approved machine, breaking ties by name.
func oldestApproved(in *core.Input, names []string) string {
	sorted := slices.Clone(names)
	at := func(name string) time.Time { return steps.ApprovedAt(in, in.Cluster.Machine(name)) }
	slices.SortFunc(sorted, func(a, b string) int {
		return cmp.Or(at(a).Compare(at(b)), strings.Compare(a, b))
	})
	return sorted[0]
}
