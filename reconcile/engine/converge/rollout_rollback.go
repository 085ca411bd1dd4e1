package converge

import (
	"maps"
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/trial"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// A rollback has no steps of its own. While a flight has one, the machine's previous config
// replaces the one in Git, and the rollout treats that like a revert of the commit.

func rollsBack(s *clusterstate.State, name string) bool {
	return s.FlightOf(name).Rollback != nil
}

func setRollback(s *clusterstate.State, name string, b *clusterstate.Rollback) {
	s.EditFlight(name, func(f *clusterstate.Flight) { f.Rollback = b })
}

// startRollback rejects the config that the rollout is applying. A rollback is never rolled back.
func startRollback(next *clusterstate.State, r *clusterstate.RolloutState, cause diag.Message) bool {
	if rollsBack(next, r.Machine) || r.From == "" || r.From == r.Digest {
		return false
	}
	setRollback(next, r.Machine, &clusterstate.Rollback{Machine: r.Machine, Digest: r.Digest, To: r.From, Cause: cause})
	return true
}

// rollBackFirst rolls back a broken machine whose rollout ends because Git has changed. The new
// config may fail too, and nothing would then lead back to the one that works.
func (f *roller) rollBackFirst(r *clusterstate.RolloutState) {
	if !f.brokenByOutdated(r) {
		return
	}
	if startRollback(f.Next, r, diag.New(core.Unhealthy(f.In, f.Next, r.Machine))) {
		f.Next.FlightOf(r.Machine).Rollback.Superseded = true
	}
}

// startRollbacks takes the next step on each machine that is between two steps of its rollback,
// whatever the others are doing. planned are the calls that this decision already has.
func (f *roller) startRollbacks(changed, staged []*schema.TalosMachine, planned []core.Action) (calls []core.Action) {
	for _, flight := range core.Rollouts(f.Next) {
		name := flight.Machine()
		if flight.Rollout != nil || flight.Intent != nil || f.In.Seen[name].Previous == nil || slices.ContainsFunc(planned, func(a core.Action) bool { return a.Machine == name }) {
			continue
		}
		only := func(machines []*schema.TalosMachine) []*schema.TalosMachine {
			return xslices.Filter(machines, func(m *schema.TalosMachine) bool { return m.Metadata.Name == name })
		}
		calls = append(calls, f.start(only(changed), only(staged))...)
	}
	return calls
}

// FollowRollbacks ends each rollback, or makes the previous config the desired one for this decision.
func FollowRollbacks(d *steps.Decision) {
	if core.RollingBack(d.Next) {
		d.In.Seen = maps.Clone(d.In.Seen)
	}
	for _, flight := range core.Rollouts(d.Next) {
		if flight.Rollback != nil {
			followRollback(d, flight.Rollback, flight.Rollout)
		}
	}
}

func followRollback(d *steps.Decision, b *clusterstate.Rollback, r *clusterstate.RolloutState) {
	seen, _ := d.In.Observed(b.Machine)
	compared := seen.Config.Wanted != "" && seen.Config.Active != ""
	if compared || b.Commit == "" || d.PausedItself(b.Machine) { // A pause corrects nothing.
		b.Commit = d.In.Cluster.Commit
	}
	if compared && rollsOutNewerConfig(b, r, seen) && phaseOf(r).stopped() {
		b.Digest = r.Digest // The newer config has failed too.
	}
	if compared {
		b.Superseded = seen.Config.Wanted != b.Digest
	} else if b.Commit != d.In.Cluster.Commit || d.In.Seen[b.Machine].Reverted || trial.Reverts(d, b.Machine) {
		b.Superseded = true // A correction would otherwise fail while the rollback reboots the machine.
	}
	switch {
	case d.Leaves(b.Machine, !returnsTo(d, b.Machine, b.To)), d.In.Seen[b.Machine].Reverted && !core.Advances(r):
		setRollback(d.Next, b.Machine, nil)
	case !compared, d.PausedItself(b.Machine):
		// Wait until the machine responds, and may be changed.
	case b.Superseded && triesNewerConfig(d, b, r, seen):
		// The record stays, because that config may not repair the machine.
	case b.Superseded && (worksWithNewerConfig(d, b, r, seen) || !precedesNewerConfig(b, r, seen)):
		setRollback(d.Next, b.Machine, nil)
		if upgrade := d.Next.FlightOf(b.Machine).Node; upgrade != nil {
			upgrade.ConfigFrom = "" // It would otherwise start the same rollback again.
		}
	case seen.Previous == nil:
		endRollback(d, b, r, diag.Newf("the new config failed on %s: %s; its previous config is not in recent Git history, so Ichor cannot roll it back",
			b.Machine, b.Cause).With(remedy.Revert, remedy.Correct))
	case hasFinishedWaiting(b, r) && CompareConfigs(d.Next, b.Machine, *seen.Previous) == ConfigSame:
		finishRollback(d, b, r)
	default:
		// With the previous commit's versions, a requested Kubernetes upgrade would look finished.
		targets := seen.Config.Targets
		seen.Config = *seen.Previous
		seen.Config.Targets = targets
		d.In.Seen[b.Machine] = seen
	}
}

// hasFinishedWaiting reports whether the rollout of the previous config has ended, or has given up on the machine's health.
func hasFinishedWaiting(b *clusterstate.Rollback, r *clusterstate.RolloutState) bool {
	return r == nil || r.Digest == b.To && phaseOf(r) == stoppedAtConfig
}

// finishRollback ends the rollback of a machine that has its previous config, and has had its time to recover.
func finishRollback(d *steps.Decision, b *clusterstate.Rollback, r *clusterstate.RolloutState) {
	healthy := core.Unhealthy(d.In, d.Next, b.Machine) == ""
	if healthy {
		endRollback(d, b, r, rolledBack(b.Machine, b.Cause))
		return
	}
	endRollback(d, b, r, diag.Newf("the new config failed on %s and was rolled back: %s; the machine did not recover within %s",
		b.Machine, b.Cause, d.In.Timing.ComeBack).With(stoppedRemedies...))
	if flight := d.Next.FlightOf(b.Machine); flight.Rollback == nil {
		flight.Rollout.WasReady = false // A newer config may be its repair, so that does not wait again.
	}
}

// precedesNewerConfig reports whether a rollback continues although Git no longer has the failed config.
func precedesNewerConfig(b *clusterstate.Rollback, r *clusterstate.RolloutState, seen core.Seen) bool {
	if seen.Previous == nil || seen.Previous.Unsafe != "" {
		return false // The previous config cannot be sent.
	}
	if r != nil && r.Stopped != diag.None {
		return false // Only a newer config can still repair the machine.
	}
	if seen.Config.Firewall.OpensEtcd && core.EtcdFails(seen) {
		return false // The newer config is the repair. The previous one may have the same firewall.
	}
	returning := r != nil && r.Digest == b.To
	return returning || seen.Config.Active != b.To
}

// endRollback leaves a stopped rollout, which holds the failed config back until Git changes or a retry is signed.
func endRollback(d *steps.Decision, b *clusterstate.Rollback, r *clusterstate.RolloutState, message diag.Message) {
	if d.Next.LoneIntent() != nil || d.Next.FlightOf(b.Machine).Intent != nil {
		return
	}
	if r != nil && r.Digest != b.Digest {
		endRollout(d.Next, r)
		r = nil
	}
	if r == nil {
		r = &clusterstate.RolloutState{Machine: b.Machine, Digest: b.Digest, From: b.To, Phase: clusterstate.PhaseAgain, Since: d.In.Timestamp(), WasReady: true}
	}
	r.Stopped = message
	d.Next.EditFlight(b.Machine, func(f *clusterstate.Flight) { f.Rollout, f.Rollback = r, nil })
	releaseLock(d.Next)
}

func rolledBack(machine string, cause diag.Message) diag.Message {
	return diag.Newf("the new config failed on %s and was rolled back: %s", machine, cause).With(remedy.Revert, remedy.Correct)
}

// RollingBack is the status of a machine during its rollback; step is what it would be otherwise.
func RollingBack(d *steps.Decision, b *clusterstate.Rollback, step core.Verdict) core.Verdict {
	if d.PausedItself(b.Machine) {
		message := diag.Newf("the new config failed on %s, which is not rolled back while it is paused: %s", b.Machine, b.Cause)
		return pausedFailure(d, b.Machine, b.Superseded, message.With(remedy.Revert, remedy.Correct))
	}
	if b.Superseded {
		return returningFirst(b, d.In.Seen[b.Machine], step)
	}
	message := diag.Newf("the new config failed on %s and is being rolled back: %s", b.Machine, b.Cause).
		With(remedy.Revert, remedy.Correct)
	if step.Reason != "RollingOut" && step.Reason != "Ready" {
		message = diag.Newf("%s; %s", message, step.Message)
	}
	return core.Verdict{Reason: "RolloutStopped", Message: message}
}

// returningFirst is the status of a machine whose rollback precedes a newer config. That config has not failed.
func returningFirst(b *clusterstate.Rollback, seen core.Seen, step core.Verdict) core.Verdict {
	message := diag.Newf("%s first returns to the config that worked, because an earlier commit has broken it: %s", b.Machine, b.Cause)
	if seen.Previous != nil && seen.Config.Wanted != "" && seen.Config.Wanted != b.To { // See triesNewerConfig.
		message = diag.Newf("%s tries the newer config before its rollback; an earlier commit has broken it: %s", b.Machine, b.Cause)
	}
	if step.Reason == "RollingOut" || step.Reason == "Ready" {
		return core.Verdict{Reason: "RollingOut", Message: message}
	}
	return core.Verdictf(step.Reason, "%s; %s", message, step.Message)
}
