package core

import (
	"time"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/statefile/clusterstate"
)

// ShortenFreeze is the exit of every wait for a freeze.
var ShortenFreeze = remedy.Edit("shorten the freeze in spec.rollout.freezes").When("to continue earlier")

// FreezeWait returns the end of the freeze that changes wait for, or diag.None.
func (in *Input) FreezeWait(s *clusterstate.State) diag.Message {
	freezes := in.Cluster.Object.Spec.Rollout.Freezes
	if len(freezes) == 0 {
		return diag.None
	}
	next := in.closed(s, calendar{freezes: freezes})
	if next == diag.None {
		return diag.None
	}
	what := diag.Newf("the end of a freeze (%s)", next)
	if in.CurrentFreeze(s) == nil {
		return what // The clock is in doubt, and the message has the remedies for that.
	}
	return what.With(ShortenFreeze)
}

// Frozen reports whether a freeze applies, or may apply because the clock is in doubt.
func (in *Input) Frozen(s *clusterstate.State) bool { return in.FreezeWait(s) != diag.None }

// CurrentFreeze returns the freeze that applies by the local clock or the last writer's, or nil.
func (in *Input) CurrentFreeze(s *clusterstate.State) *clusterstate.Freeze {
	freezes := calendar{freezes: in.Cluster.Object.Spec.Rollout.Freezes}
	for _, now := range []time.Time{in.Now, s.Time(in.Now)} {
		if until, first := freezes.next(now); first != nil {
			return &clusterstate.Freeze{Until: Stamp(until), Reason: diag.New(first.Reason)}
		}
	}
	return nil
}
