package admit

import (
	"cmp"
	"maps"
	"slices"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/internal/text/duration"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/handover"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/machineconfig/transition"
)

// These rules require a machine that can take the step, and a cluster that can do without it meanwhile.

func checkEtcd(d *steps.Decision, r Request) Verdict {
	var excused []string
	if partOf(r.Step) == clusterstate.PartTalos { // An image can boot with the config that a joiner waits for.
		excused = d.LateJoiners()
	}
	if healthy, why := d.Etcd.Healthy(d.Wanted, excused...); !healthy {
		return waitf("etcd is not healthy: %s%s", why, core.DeadMemberHint(d.In, d.Etcd))
	}
	return Verdict{}
}

func checkRunning(d *steps.Decision, r Request) Verdict {
	if seen, _ := d.In.Observed(r.Machine); seen.Stage != "running" && seen.Stage != "booting" {
		return waitf("%s is %s", r.Machine, cmp.Or(seen.Stage, "in an unknown stage"))
	}
	return Verdict{}
}

func checkWorkers(d *steps.Decision, r Request) Verdict {
	if core.IsControlPlane(d.In.Cluster.Machine(r.Machine)) {
		return Verdict{}
	}
	return waitIf(steps.TooManyWorkersDown(d, r.Machine, false))
}

// checkControlPlane protects etcd and the API from a config change.
func checkControlPlane(d *steps.Decision, r Request) Verdict {
	name := r.Machine
	if !core.IsControlPlane(d.In.Cluster.Machine(name)) || d.Next.Bootstrap == nil {
		return Verdict{}
	}
	seen, _ := d.In.Observed(name)
	failing := core.NeedsRepair(d.In, d.Next, name)
	outsideQuorum := seen.Etcd.ServiceHealthy != fact.Yes && seen.Etcd.Members == nil
	if failing && outsideQuorum {
		return Verdict{} // Its config may be the reason.
	}
	if d.Next.Bootstrap.Done.IsZero() {
		return waitf("etcd is being bootstrapped")
	}
	members := d.Wanted
	if failing || seen.Config.MovesEndpointLive() {
		// The removal of a surplus member waits for this machine's API server and endpoint, so it cannot go first.
		members = slices.Concat(members, slices.Sorted(maps.Values(d.Etcd.Machine)))
	}
	if ok, why := d.Etcd.Intact(members, d.LateJoiners()...); !ok {
		return waitf("control planes are changed only while etcd is healthy, but %s%s", why, core.DeadMemberHint(d.In, d.Etcd)).
			With(surplusRemedy(d.In, d.Etcd, d.Wanted))
	}
	if seen.FoundAt != "" && d.Etcd.Voters() == 2 {
		return stopf("changing its address could cost a two-member etcd its quorum").With(remedy.Edit("add a third control plane first"))
	}
	if restartsEtcdLive(d, name) && d.IsOneOfTwoVoters(name) {
		return stopf("etcd has two voters, and would lose quorum while the change restarts one").With(d.LeaveTwoVoters(name))
	}
	return waitIf(core.OtherAPIServerDown(d.In, d.Next, d.Peers(), name))
}

func restartsEtcdLive(d *steps.Decision, name string) bool {
	view := d.In.Seen[name].Config
	return view.RestartsEtcd && !view.NeedsReboot
}

// checkReplacement leaves the control planes alone while etcd has a surplus member.
func checkReplacement(d *steps.Decision, r Request) Verdict {
	count := d.In.Cluster.Object.Spec.ControlPlane.Count
	if !core.IsControlPlane(d.In.Cluster.Machine(r.Machine)) || len(d.Etcd.Members) <= count {
		return Verdict{}
	}
	if core.NeedsRepair(d.In, d.Next, r.Machine) || d.Etcd.ReadOnly() {
		return Verdict{} // The removal waits for this repair.
	}
	return stopf("etcd has %d members and count is %d", len(d.Etcd.Members), count).With(d.FinishReplacement()...)
}

func checkReboot(d *steps.Decision, r Request) Verdict {
	m := d.In.Cluster.Machine(r.Machine)
	if r.Step == RequestedReboot {
		return checkRequestedReboot(d, m, r.SkipDrain)
	}
	if v := verdictOf(d.CheckReboot(m, false)); !v.Admitted() || core.IsControlPlane(m) {
		return v
	}
	return waitIf(steps.TooManyWorkersDown(d, r.Machine, true))
}

// checkNextBoot refuses a boot after which a service that runs now would not start.
func checkNextBoot(d *steps.Decision, r Request) Verdict {
	seen, _ := d.In.Observed(r.Machine)
	if why := core.VolumeBlocksBoot(seen, cmp.Or(r.TalosVersion, seen.TalosVersion)); why != diag.None {
		return stopf("%s is not rebooted: %s", r.Machine, why)
	}
	stranded := core.StrandedByBoot(seen)
	if r.StagesConfig {
		stranded = seen.Config.Stranded
	}
	if stranded == "" {
		return Verdict{}
	}
	return stopf("%s is not rebooted: %s", r.Machine, core.ExplainStranded(r.Machine, stranded))
}

// checkBootEntry refuses a boot that may start a broken system. It has no exception, not even for a rollback.
func checkBootEntry(d *steps.Decision, r Request) Verdict {
	seen, _ := d.In.Observed(r.Machine)
	if doubt := core.BootEntryDoubt(d.In, r.Machine, d.Next.Machines[r.Machine], seen); doubt != diag.None {
		return stopf("Ichor does not reboot %s: %s", r.Machine, doubt)
	}
	return Verdict{}
}

// checkEtcdPorts keeps a healthy member running while etcd may work only through connections that are already open.
func checkEtcdPorts(d *steps.Decision, r Request) Verdict {
	name := r.Machine
	verb := "reboot"
	switch {
	case r.Step == EtcdRestart, r.Step == Config && restartsEtcdLive(d, name):
		verb = "restart etcd on"
	case r.Step == Config:
		return Verdict{}
	}
	healthyMember := d.Etcd.Joined[name] && !core.NeedsRepair(d.In, d.Next, name)
	if !healthyMember || d.Etcd.Voters() == 1 || transition.LostPath.AllowedBy(d.In.Cluster.Object) {
		return Verdict{}
	}
	closers := core.ClosingEtcd(d.In)
	if len(closers) == 0 {
		return Verdict{}
	}
	open := core.OpenPort
	if slices.ContainsFunc(closers, func(closer string) bool { return d.In.Seen[closer].Config.NeedsReboot }) {
		// A machine takes its config as a whole, so the rule would wait for this reboot too.
		open = remedy.Edit("add that to the firewall and revert the change that needs a reboot; commit that change again once the port is open")
	}
	if slices.ContainsFunc(closers, func(closer string) bool { return restartsEtcdLive(d, closer) }) {
		open = remedy.Edit("add that to the firewall and revert the change to etcd; commit that change again once the port is open")
	}
	anyway := remedy.Edit("annotate the cluster with '%s: %s'", schema.AnnotationAllowChange, transition.LostPath.Name).When("to %s it anyway", verb)
	return stopf("Ichor does not %s %s, because its etcd may not reconnect: the firewall of %s %s",
		verb, name, closers[0], d.In.Seen[closers[0]].Config.Firewall.Closed).With(open, anyway)
}

// checkRequestedReboot also accepts a failing machine, which the reboot may repair.
func checkRequestedReboot(d *steps.Decision, m *schema.TalosMachine, skipDrain bool) Verdict {
	name := m.Metadata.Name
	seen, refuse := d.CheckManaged(m)
	up := seen.Stage == "running" || seen.Stage == "booting"
	switch {
	case refuse != diag.None || seen.BootID == "":
		return verdictOf(d.CheckReboot(m, skipDrain))
	case d.RepairedByReboot(name):
		return verdictOf(d.CheckFailing(m))
	case core.RunsReady(seen) || d.Next.Bootstrap == nil || !up:
		return verdictOf(d.CheckReboot(m, skipDrain))
	case !core.NeedsRepair(d.In, d.Next, name):
		return waitf("%s is not Ready and may still be starting; it is rebooted once it is Ready or has failed for %s",
			name, duration.Format(d.In.Timing.Patience))
	case !core.IsControlPlane(m) && steps.AcceptsPods(d.In, name):
		return verdictOf(d.CheckCapacity(name, schema.ActionReboot, skipDrain), diag.None)
	}
	return verdictOf(d.CheckFailing(m))
}

// checkInstall accepts a failing machine only for a signed upgrade, which may be what repairs it.
func checkInstall(d *steps.Decision, r Request) Verdict {
	name := r.Machine
	m := d.In.Cluster.Machine(name)
	seen, refuse := d.CheckManaged(m)
	signed := r.Signed != nil
	switch {
	case refuse != diag.None:
		return stopf("%s", refuse)
	case r.Obstacle != diag.None:
		return stopf("%s", r.Obstacle)
	case signed && core.NeedsRepair(d.In, d.Next, name):
		return verdictOf(d.CheckFailing(m))
	case signed && !core.RunsReady(seen):
		return verdictOf(d.CheckRepair(m))
	case !core.RunsReady(seen):
		return stopf("%s is not Ready: %s", name, core.Unhealthy(d.In, d.Next, name)).
			With(remedy.Run("ichor node upgrade %s", name).When("to upgrade it anyway"))
	case core.IsControlPlane(m):
		return verdictOf(d.CheckControlPlane(name))
	case signed:
		return verdictOf(d.CheckCapacity(name, schema.ActionUpgrade, r.Signed.SkipDrain), diag.None)
	}
	return verdictOf(d.CheckCapacity(name, schema.ActionUpgrade, false), steps.TooManyWorkersDown(d, name, true))
}

// checkRestart guards the restart of a Kubernetes component.
func checkRestart(d *steps.Decision, r Request) Verdict {
	name := r.Machine
	m := d.In.Cluster.Machine(name)
	if why := d.WhyUnchanged(m.Metadata.Name); why != diag.None {
		return stopf("%s", why)
	}
	seen, refuse := d.CheckManaged(m)
	if refuse != diag.None {
		return stopf("%s", refuse)
	}
	if seen.Config.Wanted == "" {
		return waitf("cannot compare %s with Git: %s", name, seen.Config.Problem)
	}
	if why := core.Unhealthy(d.In, d.Next, name); why != "" && !(prepared(d, name) && core.RunsReady(seen)) {
		return waitf("%s is not Ready: %s", name, why)
	}
	if r.Obstacle != diag.None {
		return waitIf(r.Obstacle)
	}
	if core.IsControlPlane(m) {
		return waitIf(core.OtherAPIServerDown(d.In, d.Next, d.Wanted, name))
	}
	return checkWorkers(d, r)
}

// prepared reports whether Ichor has restarted something on a machine to move its virtual IP or its controller
// manager's lease. The quiet period of the step that follows covers that restart too.
func prepared(d *steps.Decision, name string) bool {
	return d.Next.Machines[name].VIPMoves > 0 || handover.Restarted(d, name)
}

// surplusRemedy returns the remedy for a member that is not desired while etcd refuses the writes
// that its removal needs.
func surplusRemedy(in *core.Input, etcd core.EtcdView, wanted []string) remedy.Remedy {
	for _, name := range core.ControlPlaneNames(in) {
		if etcd.ReadOnly() && etcd.Holds(name) && !slices.Contains(wanted, name) {
			return remedy.Edit("approve %s until etcd is repaired, and raise spec.controlPlane.count if that is necessary", name)
		}
	}
	return remedy.Remedy{}
}
