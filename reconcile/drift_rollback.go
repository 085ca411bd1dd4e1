package reconcile

import (
	"fmt"
	"maps"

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

// followRollback ends a rollback, or makes the previous config the desired one for this decision.
func (d *decision) followRollback() {
	b := d.next.Rollback
	if b == nil {
		return
	}
	m := d.in.Cluster.Machine(b.Machine)
	seen, _ := d.in.see(b.Machine)
	switch {
	case m == nil || !d.standing(m).none():
		d.next.Rollback = nil
	case seen.Config.Wanted == "" || seen.Config.Active == "":
		// Wait until the machine responds.
	case seen.Config.Wanted != b.Digest:
		d.next.Rollback = nil // Git changed.
	case seen.previous == nil:
		d.endRollback(fmt.Sprintf("the new config failed on %s: %s; its previous config is not in recent Git history, so Ichor cannot roll it back; %s",
			b.Machine, b.Cause, fixTheCommit))
	case d.next.Rollout == nil && compareConfigs(d.next, b.Machine, *seen.previous) == configSame:
		d.endRollback(rolledBack(b.Machine, b.Cause))
	default:
		seen.Config = *seen.previous
		d.in.Seen = maps.Clone(d.in.Seen)
		d.in.Seen[b.Machine] = seen
	}
}

// endRollback leaves a stopped rollout, which holds the failed config back until Git changes.
func (d *decision) endRollback(message string) {
	if d.next.Intent != nil {
		return
	}
	b := d.next.Rollback
	if r := d.next.Rollout; r != nil && r.Digest != b.Digest {
		endRollout(d.next)
	}
	if d.next.Rollout == nil {
		d.next.Rollout = &statefile.RolloutState{Machine: b.Machine, Digest: b.Digest, From: b.To, Phase: phaseAgain, Since: d.in.now(), WasReady: true}
	}
	d.next.Rollback, d.next.Rollout.Stopped = nil, message
	releaseLock(d.next, lockRollout)
}

func rolledBack(machine, cause string) string {
	return fmt.Sprintf("the new config failed on %s and was rolled back: %s; %s", machine, cause, fixTheCommit)
}

// rollingBack is the status of a machine during its rollback; step is what it would be otherwise.
func rollingBack(b *statefile.Rollback, step verdict) verdict {
	message := fmt.Sprintf("the new config failed on %s and is being rolled back: %s; %s", b.Machine, b.Cause, fixTheCommit)
	if step.reason != "RollingOut" && step.reason != "Ready" {
		message += "; " + step.message
	}
	return verdict{"RolloutStopped", message}
}
