package converge

import (
	"cmp"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/activity"
	"ichor.maesh.dev/reconcile/engine/admit"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

// apply continues the phases that send a config. done ends the rollout on the machine.
func (f *roller) apply(m *schema.TalosMachine, r *clusterstate.RolloutState) (action *core.Action, done bool) {
	name := m.Metadata.Name
	seen, _ := f.In.Observed(name)
	state := f.stateOf(name)
	phase := phaseOf(r)
	if phase == recovering {
		return nil, !f.awaitRecovery(r)
	}
	if state != configUnknown && seen.Config.Wanted != r.Digest {
		return f.supersede(r, seen)
	}
	if phase == awaitingRetry && state == configForeign {
		return nil, true
	}
	f.verdicts[name] = core.Verdictf("RollingOut", "rolling out a config change to %s (%s since %s)", name, DescribePhase(r.Phase), r.Since.Format("15:04:05Z"))
	switch phase {
	case stoppedAtConfig:
		return nil, f.watchStopped(r)
	case awaitingRetry:
		if state == configChange || state == configUnstored {
			return f.retry(m, r), false
		}
	case sendingTry, trying:
		tried := f.await(r, core.TryTimeout(f.In.Timing, core.IsControlPlane(m))) // Talos keeps this time.
		if state == configChange {
			f.revertedTry(r, seen)
			return nil, false
		}
		if phase == trying && state == configUnstored && !f.late(r) {
			return f.verifyTry(m, r, seen, tried), false
		}
	case settling:
		if f.isBack(r) {
			return nil, true
		}
	case staging:
		if state == configStaged {
			return nil, true
		}
	}
	return nil, f.awaitConfig(r)
}

func (f *roller) late(r *clusterstate.RolloutState) bool {
	return f.await(r, f.In.Timing.ComeBack).Expired()
}

// isBack reports whether the machine responds, and is as healthy as before its change.
func (f *roller) isBack(r *clusterstate.RolloutState) bool {
	seen, responds := f.In.Observed(r.Machine)
	return responds && seen.Mode == talos.ModeConfigured && recovered(f.In, f.Next, r, seen)
}

// supersede ends the rollout of a config that Git has replaced, once the machine no longer tries it.
func (f *roller) supersede(r *clusterstate.RolloutState, seen core.Seen) (action *core.Action, done bool) {
	if f.mustRecover(r) {
		return nil, f.startRecovery(r)
	}
	if !tries(r, seen.Config) || f.late(r) {
		return nil, true
	}
	revertsLive := seen.Config.Wanted == r.From && !seen.Config.NeedsReboot
	if revertsLive && f.Queued(activity.Rollout) == diag.None {
		action = configAction(f.In, core.ActConfirm, r.Machine, seen)
		action.Why = diag.Newf("rolling %s back to its previous config", r.Machine)
		return action, false
	}
	// A second try would revert to the first, not to the original config.
	f.verdicts[r.Machine] = core.Verdictf("RollingOut", "Git changed while %s was trying the previous change; waiting for it to roll back", r.Machine)
	return nil, false
}

// watchStopped is done if the machine has recovered with the config after all.
func (f *roller) watchStopped(r *clusterstate.RolloutState) (done bool) {
	state := f.stateOf(r.Machine)
	arrived := state == ConfigSame || state == configStaged
	if arrived && f.isBack(r) {
		return true
	}
	f.reportStop(r)
	return false
}

// awaitConfig is done once the machine is healthy with the config. It stops the rollout at the deadline.
func (f *roller) awaitConfig(r *clusterstate.RolloutState) (done bool) {
	name := r.Machine
	if f.stateOf(name) == ConfigSame && f.isBack(r) {
		return true
	}
	if f.late(r) && !f.In.Stabilizing(name) {
		f.stop(r, diag.Newf("%s is not healthy %s after its config changed (%s); the rollout is stopped",
			name, f.In.Timing.ComeBack, cmp.Or(core.Unhealthy(f.In, f.Next, name), DescribePhase(r.Phase))).
			With(stoppedRemedies...))
		return false
	}
	_, responds := f.In.Observed(name)
	if phaseOf(r) == trying && !responds && !r.LockedOut {
		r.Cause = diag.New(noResponse)
	}
	return false
}

// retry repeats an ineffective call after a delay, if the guards still hold.
func (f *roller) retry(m *schema.TalosMachine, r *clusterstate.RolloutState) *core.Action {
	name := m.Metadata.Name
	if !f.retryIsDue(r) || f.mustRecover(r) && f.awaitRecovery(r) {
		return nil
	}
	if v := f.ask(admit.Config, m); !v.Admitted() {
		f.verdicts[name] = core.Verdictf("ChangePending", "the config of %s differs from Git; waiting: %s", name, v.Message)
		return nil
	}
	request := f.turnRequest(m)
	if hasSignedReboot(f.Next, name) {
		request.Exceptions = append(request.Exceptions, admit.SignedReboot)
	}
	if !f.hasTurn(request) {
		endRollout(f.Next, r)
		return nil
	}
	return f.change(name)
}

func (f *roller) retryIsDue(r *clusterstate.RolloutState) bool {
	return f.In.Await(core.Wait{Kind: core.ForRetry, Machine: r.Machine, Since: r.Since, Limit: 12 * f.In.Timing.Retry}).Expired()
}

// again records an ineffective call and schedules a retry, up to maxFailures attempts.
func again(in *core.Input, next *clusterstate.State, r *clusterstate.RolloutState, why diag.Message) {
	r.Failures++
	if r.Failures >= maxFailures {
		r.Stopped = diag.Newf("the change failed on %s %d times (last error: %s); the rollout is stopped until Git changes", r.Machine,
			r.Failures, why)
	}
	r.Phase = clusterstate.PhaseAgain
	r.Since = in.Timestamp()
	releaseLock(next)
}

// revertedTry handles a try that reverted unconfirmed. It retries if the agent missed the
// confirmation or the machine rebooted. Otherwise the change made the machine unreachable or
// unhealthy, and the rollout stops.
func (f *roller) revertedTry(r *clusterstate.RolloutState, seen core.Seen) {
	unwatched := r.Epoch != f.Next.Writer.Epoch
	neverFailed := phaseOf(r) == trying && r.Cause == diag.None && seen.BootID == r.BootID
	rebooted := r.BootID != "" && seen.BootID != "" && seen.BootID != r.BootID
	switch {
	case unwatched, neverFailed:
		again(f.In, f.Next, r, diag.New("the agent did not confirm it in time"))
	case rebooted:
		again(f.In, f.Next, r, diag.New("the machine rebooted while it was trying the change"))
	default:
		r.Since = f.In.Timestamp() // The time for its recovery starts now.
		f.stop(r, rolledBack(r.Machine, cmp.Or(r.Cause, diag.New(noResponse))))
		return
	}
	if phaseOf(r).stopped() {
		f.reportStop(r)
	}
}
