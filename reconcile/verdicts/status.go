package verdicts

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"sort"
	"strings"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/activity"
	"ichor.maesh.dev/reconcile/engine/admit"
	"ichor.maesh.dev/reconcile/engine/converge"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/handover"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/trial"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/exclusion"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/health"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

// Write sets the Ready condition of each machine and of the cluster.
func Write(d *steps.Decision) {
	ready, total := 0, 0
	var notReady []string
	for _, m := range d.In.Cluster.Machines {
		name := m.Metadata.Name
		v := d.Verdicts[name]
		f := d.Next.FlightOf(name)
		if (len(d.Next.Wave()) > 0 || d.In.Observes()) && (v.None() || v.Reason == "ChangePending") {
			v = cmp.Or(core.Stopped(f), v) // It has no turn while others finish, or in observe mode.
		}
		if v.None() {
			v = machineStatus(d, m)
		}
		if v.Reason == "Unreachable" {
			v = cmp.Or(ops.PoweredOff(d.Next, name), v)
		}
		if at := d.In.Seen[name].FoundAt; at != "" && v.Reason == "Ready" {
			v = core.Verdictf("AddressPending", "%s responds at %s, but not at its endpoint %s", name, at, m.Spec.Endpoint).
				With(remedy.Edit("give it that address with a patch, DHCP or DNS, or correct spec.endpoint"))
		}
		if v.Reason == "Ready" {
			v = cmp.Or(trial.MachineVerdict(d, name), v)
		}
		if b := f.Rollback; b != nil {
			v = converge.RollingBack(d, b, v)
		}
		v = withRejoin(d, name, v)
		memory := d.Next.Machines[name]
		if moved := movedHint(d, m); moved != diag.None {
			v.Message = diag.Newf("%s%s", v.Message, moved)
		} else {
			v = v.With(configRemedy(d, name, v.Reason), repairRemedy(d, m, v))
		}
		setReady(d, &memory.Ready, v)
		memory.Standing = v.Standing()
		if v.Reason == "NotApproved" || v.Reason == "Removed" {
			continue
		}
		total++
		if v.Reason == "Ready" {
			ready++
		} else {
			notReady = append(notReady, fmt.Sprintf("%s (%s)", name, v.Reason))
		}
	}
	for name, memory := range d.Next.Machines {
		if d.In.Cluster.Machine(name) == nil {
			setReady(d, &memory.Ready, converge.Unmanaged(d.In, name, memory))
			memory.Standing = clusterstate.StandingOther
		}
	}
	if u := d.Next.Upgrade; u != nil && (d.Next.LoneIntent() == nil || !d.Upgrade.None()) {
		u.Active = !d.Upgrade.None()
		u.Ready = clusterstate.NewReadiness(clusterstate.Condition{Reason: d.Upgrade.Reason})
	}
	d.Plan.Held = len(d.Held) > 0
	planned := core.PlannedDowntime(d.Next, d.In.Now, d.Cluster.Reason == "Paused")
	quorum := quorumFault(d, planned)
	recordDownMachines(d, planned)
	recordClusterFaults(d, planned, quorum)
	cluster := withAlarm(d, clusterStatus(d, ready, total, notReady, quorum), notReady)
	setReady(d, &d.Next.Ready, cluster)
	d.Next.Standing = cluster.Standing()
	settleRemedies(d)
	d.Plan.Next = d.Next
}

// hidesFailure are the reasons that a broken machine can keep until someone repairs it.
var hidesFailure = []string{"Unreachable", "NotReady", "NodeNotReady", "EtcdUnhealthy", "ChangePending", "RebootRequired", "RolloutStopped", "UpgradeStopped"}

// repairRemedy returns the operation that may repair a broken machine.
func repairRemedy(d *steps.Decision, m *schema.TalosMachine, v core.Verdict) remedy.Remedy {
	name := m.Metadata.Name
	if !slices.Contains(hidesFailure, v.Reason) || d.In.Observes() {
		return remedy.Remedy{}
	}
	if memory := d.Next.Machines[name]; !memory.Managed && memory.ConfigSentTo == "" {
		return remedy.Remedy{}
	}
	if core.ShuttingDown(d.Next) != nil { // A repair would wait for the shutdown, whose status says how to end it.
		return remedy.Remedy{}
	}
	seen, looked := d.In.Seen[name]
	silent := looked && seen.Mode == talos.ModeUnknown
	switch {
	case seen.Unwitnessed:
		return remedy.Do("check the node proxy first, because nothing responds through it")
	case silent && exclusion.Recorded(d.Next.Machines[name]): // Its Node may be Ready only in the snapshot.
		return core.RemoveGone(name)
	case silent && core.NodeIsReady(d.In, name) && !core.Trying(d.Next, name):
		return remedy.Do("check that firewalls admit Ichor to its port 50000, and workers to port 50001 of the control planes").When("if its Node stays Ready")
	case silent:
		// A worker's removal would wait until etcd accepts writes.
		if core.IsControlPlane(m) || !d.Etcd.ReadOnly() {
			return core.RemoveGone(name)
		}
	case core.HasStaleData(d.Next.Machines[name]): // A reboot cannot make it a member.
	case core.BootEntryInDoubt(d.Next.Machines[name], seen): // Its reboot may start a broken system.
	case core.MajorityLostData(d.In): // No machine becomes Ready before a restore.
	case slices.ContainsFunc(v.Message.Remedies(), func(r remedy.Remedy) bool { return r.Runs("ichor", "node", "reboot", name) }):
	case core.FailingFor(d.In, d.Next, name, d.In.Timing.ComeBack) && !d.Etcd.ExplainsFailure(seen):
		if admit.Check(d, admit.Request{Step: admit.RequestedReboot, Machine: name}).Admitted() {
			return core.Reboot(name).When("to reboot it")
		}
	}
	return remedy.Remedy{}
}

func clusterStatus(d *steps.Decision, ready, total int, notReady []string, quorum core.Verdict) core.Verdict {
	etcdOK, etcdWhy := d.Etcd.Healthy(d.Wanted)
	bootstrapped := core.Bootstrapped(d.Next)
	sort.Strings(notReady)
	transition := describeTransition(d)
	unread := cmp.Or(handover.UnreadVerdict(d), trial.UnreadVerdict(d))
	gates, initial, kubeProxy := cmp.Or(trial.FailureVerdict(d), trial.StrandingVerdict(d), steps.GateVerdict(d)), d.Results[activity.InitialManifests].Verdict, d.Results[activity.KubeProxy].Verdict
	switch {
	case !d.Cluster.None():
		return d.Cluster
	case total == 0:
		return core.Verdict{Reason: "NoMachines", Message: diag.New("no machine is approved").With(steps.ApproveAll...)}
	case d.Etcd.Split != "":
		return core.Verdict{Reason: core.ReasonEtcdSplit, Message: describeSplit(d)}
	case d.Next.Rotation != nil:
		return ops.RotationVerdict(d)
	case !gates.None():
		return gates
	case initial.Reason == "InitialManifestFailed":
		return initial
	case !unread.None() && etcdOK && apiServerRuns(d):
		return unread
	case transition != diag.None && ready < total:
		return core.Verdictf("Transitioning", "%s; not Ready: %s%s", transition, strings.Join(notReady, ", "), statusSuffix(d))
	case transition != diag.None:
		return core.Verdictf("Transitioning", "%s%s", transition, statusSuffix(d))
	case !d.Upgrade.None():
		return core.Verdict{Reason: d.Upgrade.Reason, Message: diag.Newf("%s%s", d.Upgrade.Message, statusSuffix(d))}
	case !initial.None():
		return initial
	case kubeProxy.Reason == "KubeProxyNeeded":
		return kubeProxy
	case !quorum.None():
		return core.Verdictf("EtcdUnhealthy", "%s%s", quorum.Message, statusSuffix(d))
	case ready < total && rollingOut(d) && whyNoChangeStarts(d) != "":
		return core.Verdictf("MachinesNotReady", "%d of %d machines have a change, and %s; remaining: %s%s", ready, total, whyNoChangeStarts(d), strings.Join(notReady, ", "), statusSuffix(d))
	case ready < total && rollingOut(d):
		return core.Verdictf("MachinesNotReady", "a change is rolling out, and %d of %d machines are done; remaining: %s%s", ready, total, strings.Join(notReady, ", "), statusSuffix(d))
	case ready < total:
		return core.Verdictf("MachinesNotReady", "%d of %d machines are waiting or unhealthy: %s%s", total-ready, total, strings.Join(notReady, ", "), statusSuffix(d))
	case bootstrapped && !etcdOK:
		return core.Verdictf("EtcdUnhealthy", "etcd is not healthy: %s%s", etcdWhy, statusSuffix(d))
	case !bootstrapped:
		return core.Verdict{Reason: "NotBootstrapped", Message: diag.New("etcd is not bootstrapped yet")}
	}
	if v := endpointVerdict(d); !v.None() {
		return v
	}
	if paused := ops.PausedOperations(d.Next); paused != diag.None {
		return core.Verdict{Reason: "OperationPaused", Message: paused}
	}
	if why := ops.ClockSkew(d); why != diag.None {
		return core.Verdict{Reason: "ClockSkew", Message: why}
	}
	if v := cmp.Or(kubeProxy, d.Results[activity.Manifests].Verdict, trial.SettlingVerdict(d)); !v.None() {
		return v
	}
	return core.Verdictf("Ready", "%s%s%s", readySummary(d, total), caveats(d.Next.Machines), statusSuffix(d))
}

// apiServerRuns is false if the machines' own failures explain why Kubernetes cannot be read.
func apiServerRuns(d *steps.Decision) bool {
	return slices.ContainsFunc(d.Wanted, func(name string) bool { return !core.Problems(d.In.Seen[name]).Has(health.APIServer) })
}

// rollingOut reports whether machines are not Ready only because a change has not reached them.
func rollingOut(d *steps.Decision) (changing bool) {
	for _, m := range d.In.Cluster.Machines {
		name := m.Metadata.Name
		switch readout.Of(d.Next.Machines[name].Ready).Reason {
		case "Ready", "NotApproved", "Removed", "Stabilizing":
		case "ChangePending", "RebootRequired", "NodeUpdatePending":
			if changing = true; core.RecordedDown(d.Next, name) {
				return false
			}
		case "RollingOut", core.ReasonCheckingWorkloads:
			changing = true
		default:
			return false
		}
	}
	return changing
}

// whyNoChangeStarts returns the freeze or the other cluster that a change waits for, or "" while one is under way.
func whyNoChangeStarts(d *steps.Decision) string {
	underWay := len(d.Next.Flights) > 0
	if underWay || !d.Plan.Waits.Declared {
		return ""
	}
	return display.Cause(admit.CheckStart(d, admit.Request{Step: admit.Manifests}).Message)
}

// readySummary claims that the machines match Git only if every change is in effect.
func readySummary(d *steps.Decision, total int) string {
	var kinds []string
	for _, m := range d.In.Cluster.Machines {
		kinds = append(kinds, outstanding(d.Next.Machines[m.Metadata.Name])...)
	}
	machines := plural.Of(total, "machine is", "machines are")
	etcd := fmt.Sprintf("etcd is healthy with %d members", len(d.Etcd.Members))
	if len(d.Etcd.Members) == 1 {
		etcd = "etcd is healthy with 1 member"
	}
	if d.In.Observes() {
		return observedSummary(d, machines, etcd)
	}
	if slices.Sort(kinds); len(kinds) > 0 {
		return fmt.Sprintf("%s healthy, and %s; some changes in Git are not in effect (%s)", machines, etcd, strings.Join(slices.Compact(kinds), ", "))
	}
	if d.Next.Revision.Refused != nil {
		return fmt.Sprintf("%s in sync with the last accepted commit, and %s", machines, etcd)
	}
	return fmt.Sprintf("%s in sync with Git, and %s", machines, etcd)
}

// statusSuffix lists unmanaged etcd members, an untested Talos version and paused operations.
func statusSuffix(d *steps.Decision) diag.Message {
	also := diag.None
	if len(d.UnknownMembers) > 0 {
		also = diag.Newf("; unmanaged etcd members: %s", strings.Join(d.UnknownMembers, ", "))
	}
	for _, m := range d.In.Cluster.Machines {
		if memory := d.Next.Machines[m.Metadata.Name]; memory != nil && memory.Managed && talosrelease.IsUntested(memory.TalosVersion) {
			also = diag.Newf("%s; this Ichor was not tested with Talos %s, which %s runs", also, memory.TalosVersion, m.Metadata.Name)
			break
		}
	}
	if reminder := ops.RotationReminder(d); reminder != diag.None {
		also = diag.Newf("%s; %s", also, reminder)
	}
	if paused := ops.PausedOperations(d.Next); paused != diag.None {
		also = diag.Newf("%s; %s", also, display.Cause(paused))
	}
	return also
}

// machineStatus derives a verdict from the observation, for a machine that has none yet.
func machineStatus(d *steps.Decision, m *schema.TalosMachine) core.Verdict {
	name := m.Metadata.Name
	if v := d.Excluded(m); !v.None() {
		return v
	}
	seen, ok := d.In.Observed(name)
	if !ok {
		return d.Unobserved(m)
	}
	if seen.Mode == talos.ModeMaintenance {
		return core.Verdictf("Waiting", "%s is in maintenance mode", name)
	}
	if seen.Stage != "running" && seen.Stage != "booting" {
		return core.Verdictf("NotRunning", "%s is %s", name, cmp.Or(seen.Stage, "in an unknown stage"))
	}
	bootstrapped := core.Bootstrapped(d.Next)
	if core.IsControlPlane(m) && !bootstrapped {
		return core.Verdictf("WaitingForBootstrap", "%s is configured and waiting for etcd to be bootstrapped", name)
	}
	if v := memberAlarm(d, name); !v.None() {
		return v
	}
	unjoined := core.IsControlPlane(m) && d.Etcd.Known && !d.Etcd.Joined[name]
	if unjoined || d.Etcd.RunsStale(name) {
		return notJoined(d, name, seen)
	}
	why := core.Unhealthy(d.In, d.Next, name)
	switch {
	case seen.Config.Problem == "" && seen.Config.Active == "":
		return core.Verdictf("ConfigUnread", "cannot read the config of %s to compare it with Git: %s", name,
			cmp.Or(seen.Problem, "no reason given"))
	case seen.Refused != "":
		return core.Verdictf("HealthUnknown", "the health of %s is unknown, because %s", name, seen.Refused)
	case seen.Ready && seen.Stage != "running":
		return core.Verdictf("Booting", "%s is booting", name)
	case seen.Ready && seen.NodeReady == fact.No:
		return core.Verdictf("NodeNotReady", "%s is not ready: %s", name, why).With(core.RegisterAgain(d.In, name), core.Inspect(d.In, name))
	case !core.RunsReady(seen):
		return core.Verdictf("NotReady", "%s is not ready: %s", name, why).With(core.RegisterAgain(d.In, name), core.Inspect(d.In, name))
	case seen.Config.Problem != "":
		return core.Verdictf("RenderFailed", "cannot render the config of %s: %s", name, seen.Config.Problem)
	}
	if v := configStatus(d, m, seen); !v.None() {
		return v
	}
	if why != "" {
		return core.Verdictf("Stabilizing", "%s is stabilizing: %s", name, why)
	}
	if readout.Find(d.Next.Machines[name], conditionDiffers) != nil {
		return core.Verdictf("Ready", "%s is healthy, and differs from Git", name)
	}
	if kinds := outstanding(d.Next.Machines[name]); len(kinds) > 0 {
		return core.Verdictf("Ready", "%s is healthy; some changes in Git are not in effect (%s)", name, strings.Join(kinds, ", "))
	}
	return core.Verdictf("Ready", "%s is in sync with Git", name)
}

// configStatus returns a verdict if a machine is unmanaged or differs from Git, so that a pass that
// ends early does not report it as Ready. It adopts nothing.
func configStatus(d *steps.Decision, m *schema.TalosMachine, seen core.Seen) core.Verdict {
	name := m.Metadata.Name
	memory := d.Next.Machines[name]
	kept := *memory
	defer func() { *memory = kept }()
	switch v := converge.Adopt(d.In, d.Next, m, seen); {
	case d.In.Observes() && v.Reason != "ManagedElsewhere":
		return core.Verdict{} // TrackDifference reports it.
	case !v.None():
		return v
	}
	if seen.Config.Unsafe != "" {
		return converge.UnsafeChange(name, seen)
	}
	if converge.CompareConfigs(d.Next, name, seen.Config) == converge.ConfigSame {
		return converge.NodeUpdatePending(d, m)
	}
	if r := d.Next.FlightOf(name).Rollout; r != nil {
		return core.Verdictf("RollingOut", "rolling out a config change to %s (%s since %s)", name, converge.DescribePhase(r.Phase), r.Since.Format("15:04:05Z"))
	}
	return converge.Queued(d.Next, name, seen)
}

func setReady(d *steps.Decision, ready *clusterstate.Readiness, v core.Verdict) {
	ready.Set(v.Reason == "Ready", v.Reason, v.Message, d.In.Timestamp())
}

// localEnd matches a connection's local address in an error. Its port varies.
var localEnd = regexp.MustCompile(`(\d+\.\d+\.\d+\.\d+|\[[0-9a-fA-F:.%]+\]):\d+->`)

// Stable strips the varying parts of a message, because every change causes a state write.
func Stable(text string) string {
	if !strings.Contains(text, "->") {
		return text
	}
	return localEnd.ReplaceAllString(text, "")
}
