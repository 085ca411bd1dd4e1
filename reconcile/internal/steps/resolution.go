package steps

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/statefile"
)

// NotSent begins the message of an intent whose call this process did not make.
const NotSent = "not sent: "

// Resolution is what a look at the machines says of a standing intent.
type Resolution int

const (
	ResolveWait     Resolution = iota // nothing can be said yet: nothing else is done to the cluster
	ResolveDone                       // the effect was seen
	ResolveNoEffect                   // the machine proves that the call had no effect: a new intent may follow
	ResolveTimedOut                   // no answer within its time: it counts as sent, and is never sent again by itself
)

// NoEffect says whether a call without a certain outcome may be taken as not sent, the machine showing no trace of it: the
// node refused it, or its time to arrive is over. Of another writer's call that time counts from when this process took over.
func NoEffect(in *core.Input, next *statefile.State, intent statefile.Intent, quiet time.Duration) bool {
	return intent.Outcome == statefile.OutcomeRefused || Elapsed(in, next, intent, quiet)
}

// Elapsed says whether so much time has gone by since a call was begun, for certain: of another writer's since this process took over.
func Elapsed(in *core.Input, next *statefile.State, intent statefile.Intent, quiet time.Duration) bool {
	if intent.Writer.Epoch != next.Writer.Epoch {
		return in.TimeAsWriter(next) >= quiet
	}
	return in.ElapsedAtLeast(core.CallMoment(intent), intent.At) >= quiet
}

// LostEtcdRemedy is the way out where a call can only be settled by an etcd that gives no list any more: an operation can't begin over it.
func LostEtcdRemedy(in *core.Input, intent statefile.Intent) string {
	if in.IntentAge(intent) < in.Timing.Return {
		return ""
	}
	return "; where it doesn't come back by itself, mend it by hand, or bring it back from a snapshot with 'ichor restore --recover-cluster' (docs/recovery.md), which passes over this call"
}

// Outcome is what a look says of the intent of an operation: its end, and for a failure why the operation pauses.
type Outcome struct {
	Result  Resolution
	Message string
	// Failure pauses the operation.
	Failure string
}

func Waiting(say string) Outcome { return Outcome{Result: ResolveWait, Message: say} }

// RefusedByMachine ends a call of which it is certain that nothing was begun: the machine said so, or this program never sent it.
func RefusedByMachine(intent statefile.Intent) Outcome {
	if strings.HasPrefix(intent.Message, NotSent) {
		return Outcome{Result: ResolveNoEffect, Message: intent.Message}
	}
	return Outcome{Result: ResolveNoEffect, Message: "the machine refused it: " + intent.Message,
		Failure: fmt.Sprintf("%s refused the %s: %s", intent.Machine, intent.Action, cmp.Or(intent.Message, "without a reason"))}
}
