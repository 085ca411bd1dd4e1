package converge

import (
	"ichor.maesh.dev/reconcile/internal/activity"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/reconcile/internal/upgrade"
	"ichor.maesh.dev/talos"
)

// EnrollMachines adopts configured machines and returns the first configs that are due.
func EnrollMachines(d *steps.Decision) []core.Action {
	var first []core.Action
	for _, m := range d.InOrder() {
		name := m.Metadata.Name
		if v := d.Excluded(m); !v.None() {
			d.Verdicts[name] = v
			continue
		}
		seen, ok := d.In.Observed(name)
		if !ok {
			d.Verdicts[name] = d.Unobserved(m)
			continue
		}
		if memory := d.Next.Machines[name]; seen.Mode == talos.ModeConfigured && memory.ConfigSentFor == "" {
			// A machine that later appears here in maintenance mode needs a new approval.
			memory.ConfigSentFor = approvalKey(d.In, m)
		}
		if why := d.In.Deferred[name]; seen.Mode == talos.ModeMaintenance && why != "" {
			d.Verdicts[name] = core.Verdictf("NotConfigured", "could not configure %s, and will retry: %s", name, why)
			continue
		}
		if seen.Mode == talos.ModeMaintenance {
			action, v := firstConfig(d.In, d.Next, m, seen)
			if action != nil {
				if objection := upgrade.CheckJoin(d, m, seen); !objection.None() {
					action, v = nil, objection
				}
			}
			d.Verdicts[name] = v
			if action != nil {
				first = append(first, *action)
			}
			continue
		}
		if seen.Installing() {
			d.Verdicts[name] = followInstall(d, name, seen)
			continue
		}
		memory := d.Next.Machines[name]
		if seen.EphemeralMounted == talos.Yes {
			core.DropCondition(memory, conditionInstallFailed)
		}
		installed := !memory.Managed && memory.ConfigSentTo != ""
		if v := Adopt(d.In, d.Next, m, seen); !v.None() {
			d.Verdicts[name] = v
		} else if installed {
			upgrade.RequestTalos(d, name) // It may have joined with an older version.
		}
	}
	return first
}

// NextAction plans at most one action: bootstrap, join repair or rollout, in that priority. First
// configs and operations take precedence over all three.
func NextAction(d *steps.Decision) {
	action, v, need := bootstrap(d.In, d.Next, d.Wanted, d.Eligible, d.Verdicts)
	d.Plan.NeedBackups = d.Plan.NeedBackups || need
	d.Cluster = v
	if d.Next.Lock != nil && d.Next.Lock.Holder == core.LockRollout {
		action = nil // A config is being tried, and must be confirmed first.
	}
	if bootstrapAwaitsRepair(d) {
		action = nil
		core.ReleaseLock(d.Next, core.LockBootstrap)
	}
	if action == nil {
		var says map[string]core.Verdict
		action, says = joins(d.In, d.Next, d.Etcd, d.Wanted, d.Eligible)
		d.Report(says)
		if activity.Check(d.Next, activity.Queues, activity.Join, nil).Why != "" {
			action = nil
		}
	}
	var upgrading upgrade.Result
	if action == nil && !activity.Held(d.Next, activity.Upgrade) {
		upgrading = upgrade.Next(d)
		if action = upgrading.Action; upgrading.None() || upgrading.Stalled {
			upgrade.SnapshotForEtcdImage(d)
			d.Manifests = upgrade.SyncManifests(d)
		}
	}
	if l := d.Next.Lock; !activity.Held(d.Next, activity.Rollout) && (action == nil || d.Next.Rollout != nil) && (!upgrading.Active || l != nil && l.Holder == core.LockRollout) {
		roll, says := rollout(d)
		d.Report(says)
		if action == nil {
			action = roll
		}
	}
	reportRemovedMembers(d)
	if action != nil && (d.OperationAct != nil || core.IsOperationLock(d.Next.Lock)) {
		action = nil
	}
	if action != nil {
		d.Plan.Actions = []core.Action{*action}
	}
	if action != nil || d.Next.Rollout != nil && d.Next.Rollout.Stopped == "" || len(d.Next.Joins) > 0 {
		d.Plan.Busy = true
	}
}
