package verdicts

import (
	"slices"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/converge"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

// quorumFault reports that no member list was read and a majority of the members is unreachable or
// failing. Its reason is Unreachable if no member responds, because the agent may only be cut off.
func quorumFault(d *steps.Decision, planned core.Downtime) core.Verdict {
	had := recordedFault(d.Next, core.ConditionNoQuorum) != nil
	if d.Etcd.Known || !core.Bootstrapped(d.Next) || planned.Etcd() && !had {
		return core.Verdict{}
	}
	var silent, failing []string
	members := steps.RecordedMembers(d)
	for _, name := range members {
		if answersInPart(d, name) && !had {
			continue // A read that has timed out says nothing about etcd.
		}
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
	// etcd takes a while to start in each boot, as after a power cut.
	starting := xslices.Filter(members, func(name string) bool { return justBooted(d, name) })
	broken := xslices.Filter(failing, func(name string) bool { return !slices.Contains(starting, name) })
	awaitsBoot := len(starting) > 0 && len(members)-len(silent)-len(broken) >= need
	if awaitsBoot && !had {
		return core.Verdict{}
	}
	ofChange := changeRemedies(d, members, slices.Concat(silent, failing))
	if len(silent) == len(members) {
		v := core.Verdictf("Unreachable", "no control plane responds (%s), so etcd has lost quorum unless Ichor is cut off", plural.List(silent, 7))
		if len(ofChange) > 0 {
			return v.With(ofChange...)
		}
		for _, name := range silent {
			v = v.With(core.ConsoleAfterUpgrade(d.Next, name))
		}
		return v.With(remedy.Do("check their power and Ichor's network"), steps.TotalLossRemedy(d))
	}
	v := core.Verdictf("EtcdUnhealthy", "etcd has lost quorum, which needs %d of its %s", need, plural.Count(len(members), "member"))
	if len(silent) > 0 {
		v.Message = diag.Newf("%s; unreachable: %s", v.Message, plural.List(silent, 7))
	}
	if len(failing) > 0 {
		v.Message = diag.Newf("%s; etcd fails on %s", v.Message, plural.List(failing, 7))
	}
	if op := core.Restoring(d.Next); op != nil {
		v.Message = diag.Newf("%s; %s", v.Message, describeRestore(op))
		return v
	}
	if d.Cluster.Reason == "Locked" {
		return v.With(remedy.Do("let the recovery that holds the cluster lock finish or, if it was interrupted, run its command again"))
	}
	if len(ofChange) > 0 {
		return v.With(ofChange...)
	}
	configure := giveConfigsBack(d, members)
	if len(configure.Steps) > 0 {
		return v.With(configure)
	}
	wiped := xslices.Filter(members, func(name string) bool { return d.In.Seen[name].Mode == talos.ModeMaintenance })
	empty := xslices.Filter(members, func(name string) bool { return slices.Contains(wiped, name) || d.In.Seen[name].Etcd.Data == fact.No })
	booting := xslices.Filter(members, func(name string) bool { return core.Booting(d.In, d.Next, name) })
	restore := steps.RestoreRemedy(d)
	switch {
	case len(empty) == len(members):
		return v.With(restore, steps.RebuildRemedy(d))
	case len(members)-len(wiped) < need:
		return v.With(restore)
	}
	var harmless []remedy.Remedy
	if len(silent) > 0 && len(members)-len(empty) >= need {
		harmless = append(harmless, remedy.Do("bring back %s", plural.List(silent, 7)))
	}
	harmless = append(harmless, repairNeeds(d, members)...)
	// A boot helps only if the members that respond are a quorum.
	if len(booting) > 0 && len(members)-len(silent) >= need {
		harmless = append(harmless, remedy.Do("wait for the boot of %s", plural.List(booting, 7)))
		if awaitsBoot {
			return v.With(harmless...)
		}
		return v.With(append(harmless, restore.When("if etcd does not return"))...)
	}
	if len(members)-len(empty) < need {
		return v.With(restore)
	}
	if len(harmless) == 0 {
		readdress := remedy.Do("give them the old ones again, because the members know each other by address")
		harmless = append(harmless, readdress.When("if their addresses have changed"))
	}
	return v.With(append(harmless, restore.When("otherwise"))...)
}

// answersInPart reports whether a machine of this cluster responds, although its observation has lost a reply.
func answersInPart(d *steps.Decision, name string) bool {
	seen := d.In.Seen[name]
	return seen.Mode == talos.ModeConfigured && seen.UUID == ""
}

// justBooted reports whether a member with etcd data is early in its boot. The uptime tells that even to a
// reader that has not watched the machine.
func justBooted(d *steps.Decision, name string) bool {
	seen, _ := d.In.Observed(name)
	if !core.Booting(d.In, d.Next, name) || seen.BootedAt.IsZero() || seen.Etcd.Data == fact.No {
		return false
	}
	return core.EtcdLacks(seen) == "" && d.In.Now.Sub(seen.BootedAt) < 2*d.In.Timing.Patience
}

// giveConfigsBack returns the approvals of the members that have lost only their config. Their data is newer
// than any snapshot, and a restore can save it only once they run.
func giveConfigsBack(d *steps.Decision, members []string) remedy.Remedy {
	lost := xslices.Filter(members, func(name string) bool {
		seen, _ := d.In.Observed(name)
		return core.LostOnlyConfig(d.Next, name, seen)
	})
	unapproved := xslices.Filter(lost, func(name string) bool { return converge.NeedsNewApproval(d, name) })
	if len(unapproved) > 0 {
		return steps.Approve(unapproved...).As("send %s the lost config, which keeps the etcd data", plural.List(unapproved, 7))
	}
	if len(lost) > 0 {
		return remedy.Do("wait for %s to get the lost config, which keeps the etcd data", plural.List(lost, 7))
	}
	return remedy.Remedy{}
}

// describeRestore says what an etcd that is being restored waits for.
func describeRestore(op *clusterstate.OperationState) diag.Message {
	if op.Phase == clusterstate.OperationPaused {
		return diag.Newf("restore %s is paused: %s", op.Name, op.Failure)
	}
	return diag.Newf("operation %s is restoring it", op.Name).With(remedy.Do("let the restore finish"))
}

// repairNeeds returns a remedy for the first need that a member's etcd is known to lack.
func repairNeeds(d *steps.Decision, members []string) []remedy.Remedy {
	lackOf := func(name string) string {
		seen, _ := d.In.Observed(name)
		return core.EtcdLacks(seen)
	}
	for _, name := range members {
		if lack := lackOf(name); lack != "" {
			alike := xslices.Filter(members, func(other string) bool { return lackOf(other) == lack })
			return []remedy.Remedy{remedy.Edit("revert or correct the config of %s, because %s", plural.List(alike, 7), lack)}
		}
	}
	return nil
}
