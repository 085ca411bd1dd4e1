package converge

import (
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

// A rollback cannot reboot one of two voters. A newer config that needs no reboot goes first, because it may repair
// the machine or let a third member join. The rollback continues if the machine is not healthy with that config.

// triesNewerConfig reports whether a machine takes the config in Git while its rollback waits.
func triesNewerConfig(d *steps.Decision, b *clusterstate.Rollback, r *clusterstate.RolloutState, seen core.Seen) bool {
	if rollsOutNewerConfig(b, r, seen) {
		return true
	}
	if r != nil && r.Digest == b.To {
		return false // The rollback has begun.
	}
	if d.In.Frozen(d.Next) || d.Next.SharedWait != nil {
		return false // Admission would take the config for a return, and let it through.
	}
	stopsMember := func(c core.ConfigView) bool { return c.NeedsReboot || c.RestartsEtcd }
	cannotReturn := seen.Previous != nil && stopsMember(*seen.Previous) && d.IsOneOfTwoVoters(b.Machine)
	return cannotReturn && !stopsMember(seen.Config) && CompareConfigs(d.Next, b.Machine, seen.Config) != ConfigSame
}

// rollsOutNewerConfig reports whether a machine has been sent the config in Git during its rollback.
func rollsOutNewerConfig(b *clusterstate.Rollback, r *clusterstate.RolloutState, seen core.Seen) bool {
	return r != nil && r.Digest == seen.Config.Wanted && r.Digest != b.Digest && r.Digest != b.To
}

// worksWithNewerConfig reports whether the config in Git has made a rollback unnecessary.
func worksWithNewerConfig(d *steps.Decision, b *clusterstate.Rollback, r *clusterstate.RolloutState, seen core.Seen) bool {
	return r == nil && CompareConfigs(d.Next, b.Machine, seen.Config) == ConfigSame && core.Unhealthy(d.In, d.Next, b.Machine) == ""
}
