package decide

import (
	"cmp"
	"strings"
	"time"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/activity"
	"ichor.maesh.dev/reconcile/engine/admit"
	"ichor.maesh.dev/reconcile/engine/canary"
	"ichor.maesh.dev/reconcile/engine/converge"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/handover"
	"ichor.maesh.dev/reconcile/engine/intake"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/trial"
	"ichor.maesh.dev/reconcile/engine/upgrade"
	"ichor.maesh.dev/reconcile/engine/virtualip"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/reconcile/verdicts"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/render"
)

// Decide returns the next plan for a cluster. It is pure and does not modify the input's state. The
// caller must store Plan.Next before starting any action.
func Decide(in core.Input) core.Plan {
	in.Seen = core.AcceptNetworkChanges(&in)
	d := steps.NewDecision(&in)
	in.RecordWaitsIn(&d.Plan.Waits)
	decide(d)
	converge.TrackInitialNetworks(d)
	converge.RestartHungKubelet(d)
	converge.ExpectInitialManifests(d)
	steps.EndGateWaits(d)
	admit.NoteExceptions(d, d.Plan.Actions)
	admit.NoteExceptions(d, d.In.RequestedJobs())
	trial.Track(d)
	steps.TrackHeldCommits(d)
	trackKernel(d)
	trackPaths(d)
	trackPreviousSettings(d)
	verdicts.ReportCordons(d)
	d.Plan.NeedKubernetes = d.Plan.NeedKubernetes || d.In.KubernetesRequested() && d.In.Kubernetes == nil
	d.Plan.Jobs = d.In.RequestedJobs()
	verdicts.Write(d)
	intake.TrackOwnership(d)
	verdicts.NoteWaits(d)
	upgrade.TrackSoaks(d, status.Soaking)
	trackSucceededFiles(d, status.AppliedCommitSucceeded)
	return d.Plan
}

// decide fills in the plan. A step that blocks records why, and the later steps are skipped.
func decide(d *steps.Decision) {
	trackSharedWait(d)
	canary.ForgetProof(d)
	handover.Track(d)
	upgrade.TrackRequests(d)
	converge.TrackKubeProxy(d)
	recordObservations(d)
	converge.TrackFailedDrains(d)
	converge.TrackProofs(d)
	converge.FollowRollbacks(d)
	trial.Follow(d)
	converge.AdoptEtcd(d.In, d.Next, d.Etcd)
	ops.FollowRotation(d)
	intake.Admit(d)
	if reason, is := core.Paused(d.In.Cluster.Object.Metadata); is {
		d.Cluster = core.Verdict{Reason: "Paused", Message: diag.New("the cluster is paused: " + cmp.Or(reason, "no reason given") + "; no changes are made")}
		for _, f := range d.Next.Flights {
			if f.Rollout != nil {
				f.Rollout.Epoch = 0 // An unconfirmed try reverts, which is not the change's fault.
			}
		}
		ops.RunBackups(d)
		return
	}
	restartPausedDrains(d)
	if foreignLock(d) {
		return
	}
	d.NextReturn = converge.NextReturn(d)
	if intent := d.Next.LoneIntent(); intent != nil {
		if d.Plan.Resolved = settleIntent(d, *intent); d.Plan.Resolved == nil {
			return
		}
	}
	if !settleWave(d) {
		if !d.In.Observes() {
			converge.Advance(d) // The other workers of the wave continue.
		}
		return
	}
	if d.In.Observes() {
		observe(d)
		return
	}
	if v := ContainerVerdict(d.In); !v.None() {
		d.Cluster = v
		return
	}
	if ops.RotationJustCancelled(d) {
		d.Cluster = core.Verdictf("RotatingCA", "the rotation is cancelled, and machines may accept its CA until a config rollout removes it")
		d.Plan.Busy = true
		return
	}
	yieldToRepair(d)
	if !converge.SettleOrigin(d) {
		return
	}
	if op := activity.Exclusive(d.Next); op != nil {
		ops.RunExclusive(d, op)
		return
	}
	converge.EnrollMachines(d)
	ops.Run(d)
	converge.Advance(d)
}

// foreignLock blocks all actions while a manual restore or a newer version holds the cluster lock.
func foreignLock(d *steps.Decision) bool {
	l := d.Next.Lock
	if l == nil || core.OwnLock(l) && (!core.IsOperationLock(l) || core.LockOwner(d.Next) != nil) {
		return false
	}
	d.Cluster = core.Verdictf("Locked", "the cluster lock is held by %s since %s (%s); no changes are made", l.Holder,
		l.Since.Format("2006-01-02T15:04:05Z"), l.Reason)
	d.Plan.Busy = true
	return true
}

// recordObservations stores the facts that later passes need if a machine is unreachable.
func recordObservations(d *steps.Decision) {
	d.Next.AgentOn, d.Next.Observing = agentOn(d), d.In.Observes()
	admit.TrackFreezeHolds(d)
	d.Next.Freeze = d.In.CurrentFreeze(d.Next)
	converge.TrackRemovedMembers(d)
	converge.TrackExclusions(d)
	verdicts.RecordNodes(d)
	for name, memory := range d.Next.Machines {
		memory.FailedVolumes = core.ToleratedVolumes(d.In, name)
		core.TrackHealth(d.In, name, memory)
		if m := d.In.Cluster.Machine(name); m != nil {
			verdicts.UpdateConditions(d, m, memory)
			verdicts.TrackDifference(d, m, memory)
		}
		seen, ok := d.In.Observed(name)
		if !ok || seen.Mode != talos.ModeConfigured {
			continue
		}
		if memory.Keys != nil || memory.Managed && !d.In.Observes() {
			memory.Keys = core.FollowKeys(memory.Keys, seen)
		}
		converge.TrackStaged(d.Next, name, seen.Config)
		converge.TrackDrift(d, name, seen)
		converge.TrackWithheld(d, name, seen)
		admit.TrackRebootHold(d, name, seen)
		if d.Etcd.IsVoter(name) {
			memory.ConfigSentAt = time.Time{}
		}
		if memory.VIPMoves > 0 && memory.Unhealthy == nil && d.Next.LoneIntent() == nil && virtualip.HeldBy(seen) == "" {
			memory.VIPMoves = 0
		}
		if memory.Unhealthy == nil {
			memory.KubeletRestarted = false // The call that it prepared may have been cancelled.
		}
		versions := render.VersionsOf(seen.Active)
		kubernetes, _, _ := strings.Cut(cmp.Or(versions.APIServer, versions.Kubelet), "@")
		keep(&memory.Kubernetes, kubernetes)
		converge.TrackInstall(memory, seen)
		keep(&memory.BootID, seen.BootID)
		if memory.Unstarted.BootID != memory.BootID {
			memory.Unstarted = clusterstate.UnstartedCall{} // Its repeat may have been cancelled.
		}
		keep(&memory.Hostname, seen.Hostname)
		if !seen.Installing() && !memory.Installs { // That is the version of the boot medium.
			keep(&memory.TalosVersion, seen.TalosVersion)
		}
		presumed := !d.Etcd.Known && !core.SignedOut(d.In, name)
		if seen.Etcd.MemberID != 0 && (presumed || d.Etcd.Has(seen.Etcd.MemberID)) {
			noteFirstJoin(d, memory)
			memory.MemberID = core.HexID(seen.Etcd.MemberID)
		}
	}
	if !d.Etcd.Known {
		return
	}
	for name, memory := range d.Next.Machines {
		if _, responds := d.In.Observed(name); !responds && core.Restoring(d.Next) != nil {
			continue // The restore records the member of an excluded machine.
		}
		if id, ok := core.MemberKey(memory.MemberID); ok && !d.Etcd.Has(id) {
			memory.MemberID = ""
		}
	}
}

func keep(to *string, value string) {
	if value != "" {
		*to = value
	}
}

// agentOn returns the machine that this agent runs on, or "". It keeps the recorded machine while
// that is unreachable.
func agentOn(d *steps.Decision) string {
	if own := core.OwnMachine(d.In); own != "" {
		return own
	}
	was := d.In.State.AgentOn
	if was != "" && d.In.Cluster.Machine(was) != nil && d.In.Seen[was].Mode == talos.ModeUnknown {
		return was
	}
	return ""
}

// noteFirstJoin restarts the failure time of a new control plane that has just become an etcd member.
// Until then, it only waited for the bootstrap or for its turn.
func noteFirstJoin(d *steps.Decision, memory *clusterstate.MachineState) {
	isNew := memory.ConfigSentTo != "" && memory.LastReconciled.IsZero()
	if isNew && memory.MemberID == "" && memory.Unhealthy != nil {
		memory.Unhealthy.Since = d.In.Timestamp()
	}
}
