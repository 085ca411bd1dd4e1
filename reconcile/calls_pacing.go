package reconcile

import (
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/reconcile/engine/core"
)

// pacer lets the next pass follow a Kubernetes call at once if there is nothing to wait for.
type pacer struct {
	// skipped holds the calls that were not followed by a pause. A repeated call is, so that one
	// without effect cannot cause a busy loop.
	skipped map[pacedCall]bool
}

type pacedCall struct {
	kind    core.ActionKind
	machine string
}

// skipPause reports whether the effect of a successful call is already visible. drain is the result
// of the latest eviction round.
func (p *pacer) skipPause(action core.Action, drain *kube.Drain) bool {
	call := pacedCall{action.Kind, action.Machine}
	complete := call.kind == core.ActCordon || call.kind == core.ActUncordon || call.kind == core.ActEvict && drain != nil && drain.Done()
	if !complete || p.skipped[call] {
		p.skipped = nil
		return false
	}
	if p.skipped == nil {
		p.skipped = map[pacedCall]bool{}
	}
	p.skipped[call] = true
	return true
}
