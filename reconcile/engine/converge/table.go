package converge

import (
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/activity"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/upgrade"
	"ichor.maesh.dev/reconcile/engine/virtualip"
	"ichor.maesh.dev/statefile/clusterstate"
)

// row is one kind of the agent's own work.
type row struct {
	// work is its column in the activity table, and its key in Decision.Results.
	work activity.Work
	// next advances the work and reports its status. It plans a call only if Decision.Queued lets it.
	next func(*steps.Decision) steps.Result
	// yields skips the row while the activity table holds it, or while a row above is Active and
	// this one does not have the lock. needsWrites skips it while etcd has an alarm. alone skips all
	// rows below if this one plans a call.
	yields, needsWrites, alone bool

	// owner is in the intents of its calls. record makes the changes that are stored with such an
	// intent, and resolve finds its outcome.
	owner   clusterstate.Owner
	record  func(*clusterstate.State, core.Action, clusterstate.Intent)
	resolve func(*steps.Decision, clusterstate.Intent) steps.Outcome
	// report, if set, replaces the cluster's status while the intent is pending.
	report func(*steps.Decision, clusterstate.Intent, core.Verdict) core.Verdict
	// keepsLock, if set, reports whether the work keeps the lock after an intent is resolved.
	keepsLock func(*clusterstate.State, clusterstate.Intent, steps.Outcome) bool
}

// table lists the work in order of priority.
var table = []row{
	{work: activity.InitialManifests, next: createInitialManifests},
	{work: activity.LostConfig, next: sendLostConfigs, alone: true}, // The next row resolves its calls.
	{work: activity.FirstConfig, next: sendFirstConfigs, alone: true,
		owner: clusterstate.OwnerFirstConfig, record: recordFirstConfig, resolve: resolveFirstConfig},
	// Signed operations have their own table, and consult the activity table themselves.
	{next: func(d *steps.Decision) steps.Result { return d.Signed }},
	{work: activity.Bootstrap, next: bootstrap,
		owner: clusterstate.OwnerBootstrap, record: recordBootstrap, resolve: resolveBootstrap, report: reportBootstrap},
	{work: activity.Join, next: joins,
		owner: clusterstate.OwnerJoin, record: recordRepair, resolve: resolveJoin},
	{work: activity.Upgrade, next: upgrade.Next, yields: true, keepsLock: upgrade.KeepsLock,
		owner: clusterstate.OwnerUpgrade, record: upgrade.RecordIntent, resolve: upgrade.Resolve, report: upgrade.ReportIntent},
	{work: activity.Manifests, next: upgrade.SyncManifests, yields: true},
	{work: activity.Rollout, next: rollout, yields: true, keepsLock: rolloutKeepsLock,
		owner: clusterstate.OwnerRollout, record: recordRollout, resolve: resolveRollout, report: reportRollout},
	{work: activity.Upkeep, next: uncordonLeftovers, needsWrites: true},
	{work: activity.Upkeep, next: updateNodes, needsWrites: true},
	{work: activity.KubeProxy, next: removeKubeProxy, needsWrites: true,
		owner: clusterstate.OwnerKubeProxy, record: recordKubeProxy, resolve: resolveKubeProxy},
	{work: activity.Upkeep, next: steps.SyncEvictions, needsWrites: true},
	{work: activity.Defragment, next: defragment, needsWrites: true,
		owner: clusterstate.OwnerDefragment, record: recordDefragmentation, resolve: resolveDefragmentation},
	{work: activity.Upkeep, next: retryUncordon, needsWrites: true},

	// The rollout, or a signed reboot, removes a staged config.
	{owner: clusterstate.OwnerUnstage, resolve: resolveUnstage},
	// These kubelet restarts prepare the call of other work, which plans them.
	{owner: clusterstate.OwnerVirtualIP, resolve: virtualip.ResolveMove},
	{owner: clusterstate.OwnerHungKubelet, resolve: resolveKubeletRestart},
}

// Advance gives each row its turn. The first one that is not queued and has a call gets the plan.
func Advance(d *steps.Decision) {
	active, waits := false, core.WaveWaits(d.Next)
	for _, r := range table {
		if waits && !r.work.HasLock(d.Next) {
			continue // A pending call blocks all other work.
		}
		yields := r.yields && (activity.Held(d.Next, r.work) || active && !r.work.HasLock(d.Next))
		if r.next == nil || yields || r.needsWrites && d.Etcd.ReadOnly() {
			continue
		}
		result := r.next(d)
		d.Results[r.work] = result
		if d.Queued(r.work) != diag.None {
			continue // Queued work only reports, and must not hold up the work that it waits for.
		}
		active = active || result.Active
		if d.PlanCalls(result); r.alone && result.Action != nil {
			return
		}
	}
	uncordonBesideWave(d)
	reportRemovedMembers(d)
	d.Plan.Busy = d.Plan.Busy || runningRollout(d.Next) != nil || len(d.Next.Joins) > 0
}
