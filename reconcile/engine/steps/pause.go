package steps

import (
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
)

// exclusion is Excluded, or the pause of the whole cluster. The machine need not exist.
func (d *Decision) exclusion(name string) core.Verdict {
	if d.Cluster.Reason == "Paused" {
		return d.Cluster
	}
	m := d.In.Cluster.Machine(name)
	if m == nil {
		return core.Verdict{}
	}
	return d.Excluded(m)
}

// IsPaused reports whether a machine or its cluster is paused in Git.
func (d *Decision) IsPaused(name string) bool { return d.exclusion(name).Reason == "Paused" }

// WhyUnchanged says why a machine gets no changes at all, and how to end that. It returns diag.None if it may get them.
func (d *Decision) WhyUnchanged(name string) diag.Message {
	why := d.exclusion(name).Message
	if d.IsPaused(name) {
		return why.With(core.Unpause)
	}
	return why
}

// Reaching completes a remedy whose commit must reach a machine, by ending any pause of that.
func (d *Decision) Reaching(name string, r remedy.Remedy) remedy.Remedy {
	if !d.IsPaused(name) || remedy.Same(r, core.Unpause) {
		return r
	}
	return r.Then(core.Unpause)
}

// PastPause applies Reaching to the commits that a message advises without a condition.
func (d *Decision) PastPause(name string, message diag.Message) diag.Message {
	return message.Map(func(r remedy.Remedy) remedy.Remedy {
		if r.Condition != "" || !r.Steps[len(r.Steps)-1].ChangesFiles() {
			return r
		}
		return d.Reaching(name, r)
	})
}
