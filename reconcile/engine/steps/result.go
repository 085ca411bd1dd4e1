package steps

import (
	"cmp"
	"slices"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/activity"
	"ichor.maesh.dev/reconcile/engine/core"
)

// Result is what one kind of the agent's own work does in a decision. The zero value means that
// nothing is due.
type Result struct {
	core.Verdict
	// Action is its next call, and More may follow that without a new observation.
	Action *core.Action
	More   []core.Action
	// Active is set while it advances, so that the work that yields to it does not start.
	Active bool
	// AtGates is set while it waits for the health gates, and Stalled if all that is left is
	// workers that are down.
	AtGates, Stalled bool
	// NeedsConfig is set while it waits for a config change that may end a failure.
	NeedsConfig bool
}

// Resultf returns a result that only reports a status.
func Resultf(reason, format string, args ...any) Result {
	return Result{Verdict: core.Verdictf(reason, format, args...)}
}

// Calls returns the result that plans the actions, if there are any.
func Calls(actions []core.Action) Result {
	if len(actions) == 0 {
		return Result{}
	}
	return Result{Action: &actions[0], More: actions[1:]}
}

// PlanCalls makes the calls of a result, if it has any, those of this decision.
func (d *Decision) PlanCalls(r Result) {
	if r.Action != nil {
		d.Plan.Actions = append([]core.Action{*r.Action}, r.More...)
		d.Plan.Busy = true
	}
}

// Queued returns why the agent's own work must not plan a call in this decision, or diag.None. The empty
// Work is an operation that has passed the activity table.
func (d *Decision) Queued(w activity.Work) diag.Message {
	switch l := d.Next.Lock; {
	case w != "" && l != nil && w.NeedsLock() && !w.HasLock(d.Next):
		return diag.Newf("the cluster lock is held by %s (%s)", l.Holder, l.Reason)
	case len(d.Plan.Actions) > 0:
		return diag.New("other work goes first")
	case w == "", w.HasLock(d.Next): // The holder must be able to finish.
		return diag.None
	case d.In.OnlyOperations && slices.Contains([]activity.Work{activity.LostConfig, activity.FirstConfig, activity.Join, activity.Upgrade, activity.Rollout, activity.KubeProxy}, w):
		return diag.New(core.NextRunContinues)
	case d.In.Unlisted.EndsRun() && !slices.Contains([]activity.Work{activity.Upgrade, activity.Rollout, activity.Upkeep}, w):
		return diag.New(core.NextRunContinues) // Upgrades and rollouts finish their machines, and admit no others.
	}
	return cmp.Or(activity.Check(d.Next, activity.Holds, w, nil).Why, activity.Check(d.Next, activity.Queues, w, nil).Why)
}

// With adds remedies to the message.
func (r Result) With(remedies ...remedy.Remedy) Result {
	r.Message = r.Message.With(remedies...)
	return r
}
