package steps

import (
	"cmp"
	"time"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Resolution is what an observation shows about a pending intent.
type Resolution int

const (
	ResolveWait     Resolution = iota // not known yet; blocks all other actions
	ResolveDone                       // the effect was seen
	ResolveNoEffect                   // proven to have had no effect; a new intent may follow
	ResolveTimedOut                   // counts as sent and is never retried automatically
)

// NoEffect reports whether a call that left no trace can be treated as not sent: the node refused
// it, or it can no longer arrive.
func NoEffect(in *core.Input, next *clusterstate.State, intent clusterstate.Intent, quiet time.Duration) bool {
	return intent.Outcome == clusterstate.OutcomeRefused || Elapsed(in, next, intent, quiet)
}

// Elapsed reports whether at least quiet has passed since a call started. For another writer's
// call, it counts from the takeover.
func Elapsed(in *core.Input, next *clusterstate.State, intent clusterstate.Intent, quiet time.Duration) bool {
	return leastAge(in, next, intent) >= quiet
}

// AwaitQuiet is Elapsed for the limit of a step, and records that wait.
func AwaitQuiet(d *Decision, intent clusterstate.Intent, limit time.Duration) core.Wait {
	return d.In.AwaitAged(core.Wait{Machine: intent.Machine, Since: intent.At, Limit: limit, Age: leastAge(d.In, d.Next, intent)})
}

func leastAge(in *core.Input, next *clusterstate.State, intent clusterstate.Intent) time.Duration {
	if intent.Writer.Epoch != next.Writer.Epoch {
		return in.TimeAsWriter(next)
	}
	return in.ElapsedAtLeast(intent.At)
}

// LostEtcdRemedies are for an overdue intent that only an unavailable etcd can resolve.
// Such an intent also blocks operations.
func LostEtcdRemedies(in *core.Input, intent clusterstate.Intent) []remedy.Remedy {
	if in.IntentAge(intent) < in.Timing.Return {
		return nil
	}
	return []remedy.Remedy{
		remedy.Do("repair it manually").When("if etcd does not recover"),
		remedy.Run("ichor restore --recover-cluster").As("discard this call, and restore a snapshot"),
	}
}

// Outcome is what a resolver has found out about a pending intent.
type Outcome struct {
	Result  Resolution
	Message diag.Message
	// Failure pauses an operation, or stops the agent's own work.
	Failure diag.Message
}

// Waiting, Done, Ineffective and TimedOut return an outcome for each Resolution.
func Waiting(message diag.Message) Outcome { return Outcome{Result: ResolveWait, Message: message} }
func Done(message diag.Message) Outcome    { return Outcome{Result: ResolveDone, Message: message} }
func Ineffective(format string, args ...any) Outcome {
	return Outcome{Result: ResolveNoEffect, Message: diag.Newf(format, args...)}
}
func TimedOut(format string, args ...any) Outcome {
	return Outcome{Result: ResolveTimedOut, Message: diag.Newf(format, args...)}
}

// RefusedByMachine returns the outcome of a call that was rejected or never sent.
func RefusedByMachine(intent clusterstate.Intent) Outcome {
	if intent.Withdrawn {
		return Ineffective("%s", intent.Message)
	}
	return Outcome{Result: ResolveNoEffect, Message: diag.Newf("the machine refused it: %s", intent.Message),
		Failure: diag.Newf("%s refused the %s call: %s", intent.Machine, intent.Action, cmp.Or(intent.Message, diag.New("no reason given")))}
}
