package converge

import (
	"fmt"
	"maps"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/statefile"
)

// A rollback has no steps of its own. While State.Rollback is set, the machine's previous config
// replaces the one in Git, and the rollout treats that like a revert of the commit.

const fixTheCommit = "the rollout is stopped until you revert or correct the commit"

// startRollback rejects the config that the rollout is applying. A rollback is never rolled back.
func startRollback(next *statefile.State, cause string) bool {
	r := next.Rollout
	if next.Rollback != nil || r.From == "" || r.From == r.Digest {
		return false
	}
	next.Rollback = &statefile.Rollback{Machine: r.Machine, Digest: r.Digest, To: r.From, Cause: cause}
	return true
}

// FollowRollback ends a rollback, or makes the previous config the desired one for this decision.
func FollowRollback(d *steps.Decision) {
	b := d.Next.Rollback
	if b == nil {
		return
	}
	m := d.In.Cluster.Machine(b.Machine)
	seen, _ := d.In.Observed(b.Machine)
	switch {
	case m == nil || !d.Excluded(m).None():
		d.Next.Rollback = nil
	case seen.Config.Wanted == "" || seen.Config.Active == "":
		// Wait until the machine responds.
	case seen.Config.Wanted != b.Digest:
		d.Next.Rollback = nil // Git changed.
	case seen.Previous == nil:
		endRollback(d, fmt.Sprintf("the new config failed on %s: %s; its previous config is not in recent Git history, so Ichor cannot roll it back; %s",
			b.Machine, b.Cause, fixTheCommit))
	case d.Next.Rollout == nil && CompareConfigs(d.Next, b.Machine, *seen.Previous) == ConfigSame:
		endRollback(d, rolledBack(b.Machine, b.Cause))
	default:
		seen.Config = *seen.Previous
		d.In.Seen = maps.Clone(d.In.Seen)
		d.In.Seen[b.Machine] = seen
	}
}

// endRollback leaves a stopped rollout, which holds the failed config back until Git changes.
func endRollback(d *steps.Decision, message string) {
	if d.Next.Intent != nil {
		return
	}
	b := d.Next.Rollback
	if r := d.Next.Rollout; r != nil && r.Digest != b.Digest {
		endRollout(d.Next)
	}
	if d.Next.Rollout == nil {
		d.Next.Rollout = &statefile.RolloutState{Machine: b.Machine, Digest: b.Digest, From: b.To, Phase: core.PhaseAgain, Since: d.In.Timestamp(), WasReady: true}
	}
	d.Next.Rollback, d.Next.Rollout.Stopped = nil, message
	core.ReleaseLock(d.Next, core.LockRollout)
}

func rolledBack(machine, cause string) string {
	return fmt.Sprintf("the new config failed on %s and was rolled back: %s; %s", machine, cause, fixTheCommit)
}

// RollingBack is the status of a machine during its rollback; step is what it would be otherwise.
func RollingBack(b *statefile.Rollback, step core.Verdict) core.Verdict {
	message := fmt.Sprintf("the new config failed on %s and is being rolled back: %s; %s", b.Machine, b.Cause, fixTheCommit)
	if step.Reason != "RollingOut" && step.Reason != "Ready" {
		message += "; " + step.Message
	}
	return core.Verdict{Reason: "RolloutStopped", Message: message}
}
