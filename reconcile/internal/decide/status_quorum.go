package decide

import (
	"slices"

	"ichor.maesh.dev/internal/diag"
	"ichor.maesh.dev/internal/remedy"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/internal/xslices"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/talos"
)

// quorumFault reports that no member list was read and a majority of the members is unreachable or
// failing. Its reason is Unreachable if no member responds, because the agent may only be cut off.
func quorumFault(d *steps.Decision, planned core.Downtime) core.Verdict {
	had := recordedFault(d.Next, core.ConditionNoQuorum) != nil
	if d.Etcd.Known || !core.Bootstrapped(d.Next) || planned.Etcd() && !had {
		return core.Verdict{}
	}
	var members, silent, failing []string
	for _, name := range core.ControlPlaneNames(d.In) {
		// A cluster that was found without quorum has no recorded members.
		memory := d.In.Record(name)
		presumed := d.Next.Bootstrap.Adopted && memory.ConfigSentTo == "" && memory.Unhealthy != nil
		if !memory.Removed && (memory.MemberID != "" || presumed) {
			members = append(members, name)
		}
	}
	for _, name := range members {
		if seen, responds := d.In.Observed(name); !responds {
			silent = append(silent, name)
		} else if seen.Mode == talos.ModeMaintenance || core.EtcdFails(seen) {
			failing = append(failing, name)
		}
	}
	need := len(members)/2 + 1
	if len(members) == 0 || len(members)-len(silent)-len(failing) >= need && !had {
		return core.Verdict{}
	}
	if len(silent) == len(members) {
		return core.Verdictf("Unreachable", "no control plane responds (%s), so etcd has lost quorum unless the agent is cut off", plural.List(silent, 7)).
			With(
				remedy.Do("check their power and the agent's network"),
				remedy.Do("replace them").Then(remedy.Run("ichor restore --recover-cluster")).When("if they are lost"),
			)
	}
	v := core.Verdictf("EtcdUnhealthy", "etcd has lost quorum, which needs %d of its %s", need, plural.Count(len(members), "member"))
	if len(silent) > 0 {
		v.Message = diag.Newf("%s; unreachable: %s", v.Message, plural.List(silent, 7))
	}
	if len(failing) > 0 {
		v.Message = diag.Newf("%s; etcd fails on %s", v.Message, plural.List(failing, 7))
	}
	if op := core.Restoring(d.Next); op != nil {
		v.Message = diag.Newf("%s; operation %s is restoring it", v.Message, op.Name)
		return v.With(remedy.Do("let the restore finish"))
	}
	wiped := xslices.Filter(members, func(name string) bool { return d.In.Seen[name].Mode == talos.ModeMaintenance })
	empty := xslices.Filter(members, func(name string) bool { return slices.Contains(wiped, name) || d.In.Seen[name].Etcd.Data == talos.No })
	booting := xslices.Filter(members, func(name string) bool { return core.Booting(d.In, d.Next, name) })
	restore := restoreRemedy(d, members, silent, wiped)
	switch {
	case len(members)-len(wiped) < need:
		return v.With(restore)
	case len(booting) > 0:
		return v.With(remedy.Do("wait for the boot of %s", plural.List(booting, 7)))
	case len(members)-len(empty) < need:
		return v.With(restore)
	case len(silent) > 0:
		return v.With(remedy.Do("bring them back"), restore.When("otherwise"))
	}
	readdress := remedy.Do("give them the old ones again, because the members know each other by address")
	return v.With(readdress.When("if their addresses have changed"), restore.When("otherwise"))
}

// restoreRemedy returns the kind of restore that can run. The wiped members are in maintenance mode.
func restoreRemedy(d *steps.Decision, members, silent, wiped []string) remedy.Remedy {
	hasSnapshot := false
	for _, b := range d.Next.Backups {
		hasSnapshot = hasSnapshot || len(b.Snapshots) > 0
	}
	agentCanRestore := d.Next.AgentOn == "" && d.Cluster.Reason != "Paused" && !d.In.Observes()
	someInstalled := len(silent)+len(wiped) < len(members)
	live := hasSnapshot && agentCanRestore && someInstalled
	restore := remedy.Run("ichor restore --recover-cluster --cluster CLUSTER")
	if live {
		restore = remedy.Run("ichor restore --live --cluster CLUSTER")
	}
	for _, name := range silent {
		restore = restore.Flag("--without %s", name)
	}
	restore = restore.As("restore a snapshot")
	if !hasSnapshot {
		restore = restore.Flag("--file FILE").As("restore it")
	}
	var first remedy.Remedy
	if !hasSnapshot {
		first = remedy.Do("make sure that you have a snapshot of your own, because Ichor has no snapshot")
	}
	if someInstalled && !live {
		first = first.Then(remedy.Do("reset the other control planes, which erases their etcd data"))
	}
	for _, name := range wiped {
		first = first.Then(steps.Approve(name)) // Its fingerprint has changed.
	}
	return first.Then(restore)
}
