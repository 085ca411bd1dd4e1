package steps

import (
	"strings"
	"time"

	"ichor.maesh.dev/internal/diag"
	"ichor.maesh.dev/internal/remedy"
	"ichor.maesh.dev/internal/xslices"
	"ichor.maesh.dev/reconcile/internal/core"
)

// FailedDrain is the last drain of an upgrade or a rollout on one machine.
type FailedDrain struct {
	Machine string
	// Cause is why it failed, and Failures counts the failed attempts, including this one.
	Cause    diag.Message
	Failures int
	// At is when it failed, and Age the monotonic time since.
	At  time.Time
	Age time.Duration
}

// DrainRetry is whether a failed drain may be repeated.
type DrainRetry int

// The answers of AwaitDrainRetry.
const (
	RetryUnknown DrainRetry = iota // The first dry run has not ended.
	RetryRefused
	RetryDelayed
	RetryDue
)

// maxDoublings keeps the delay from overflowing. It is about 20 years by then.
const maxDoublings = 20

// retryDelay is zero after the first failure. A later one has followed a dry run that passed, so no
// dry run will show the end of its cause, and the delay doubles each time.
func retryDelay(t core.Timing, failures int) time.Duration {
	if failures < 2 {
		return 0
	}
	return t.ComeBack << min(failures-2, maxDoublings)
}

// AwaitDrainRetry lets a failed drain be repeated once its delay is over and a dry run of its
// evictions passes. Until then, it also returns what the drain waits for.
func AwaitDrainRetry(in *core.Input, failed FailedDrain) (DrainRetry, diag.Message) {
	const untilDryRun = "%s; the drain is repeated once a dry run of its evictions passes"
	if delay := retryDelay(in.Timing, failed.Failures); failed.Age < delay {
		return RetryDelayed, diag.Newf("%s; the next attempt is at %s, or when spec.rollout.drain changes", failed.Cause, failed.At.Add(delay).Format(time.RFC3339))
	}
	result := in.Job(core.Action{
		Kind: core.ActPreviewDrain, Machine: failed.Machine, Attempt: failed.Failures, Digest: failed.At.Format(time.RFC3339Nano),
		Force: in.Cluster.Object.Spec.Rollout.Drain.Force, Why: "testing the drain of " + failed.Machine,
	})
	switch {
	case result.Done:
		return RetryDue, diag.None
	case result.Failure == "":
		return RetryUnknown, diag.Newf(untilDryRun, failed.Cause)
	}
	advice := strings.FieldsFunc(result.Output, func(r rune) bool { return r == '\n' })
	return RetryRefused, diag.Newf(untilDryRun, diag.Newf("cannot drain %s: %s", failed.Machine, result.Failure)).With(adviceRemedies(advice)...)
}

func adviceRemedies(advice []string) []remedy.Remedy {
	return xslices.Map(advice, func(text string) remedy.Remedy { return remedy.Do("%s", text) })
}
