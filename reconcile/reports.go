package reconcile

import (
	"cmp"
	"errors"
	"fmt"
	"sync"
	"time"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/report/events"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/reconcile/verdicts"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/contract"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/statefile/readout"
)

// reportBoard has what other goroutines read about a cluster: its report and its progress.
type reportBoard struct {
	*scope
	secrets *secretsBundle

	branch   *watchedBranch
	notifier notifier

	// The fields above mu belong to the goroutine that runs the cluster.
	passes PassCount
	// observed means that the current pass has stored its observation.
	observed bool
	// head is the newest commit at the start of the current pass, or "".
	head    string
	sizes   status.Sizes
	reasons status.Reasons
	// logged is the state that the log last described.
	logged *clusterstate.State

	mu   sync.Mutex
	last ClusterReport
	// details are published with the progress.
	details     *clusterstate.Details
	lastSuccess *clusterstate.Commit
	suspects    *statefile.Suspects
	heldChanges *statefile.HeldChanges
	pulls       *[]string
	changed     *statefile.ChangedSettings
	starts      *clusterstate.Starts
	stop        *contract.Stop
	// historyErr is why the journal could not be read or written after the last pass.
	historyErr error
	// observedAt is the time of the last stored observation, and failure why a later pass stored none.
	observedAt time.Time
	failure    string
	// blocked is nil unless that failure needs a person, or no pass of this process has succeeded.
	blocked *statefile.Blocked
}

func (rb *reportBoard) beginPass() {
	rb.observed = false
	if head, _ := rb.branch.head(); head != nil {
		rb.head = head.Commit
	}
}

// hasObserved reports whether the current pass has stored its observation.
func (rb *reportBoard) hasObserved() bool { return rb.observed }

// countPass adds a pass that has ended with err.
func (rb *reportBoard) countPass(started time.Time, err error) {
	rb.passes.Count++
	rb.passes.Spent += rb.clock.Since(started)
	if err == nil {
		rb.passes.LastWhole = rb.clock.Now()
	}
}

// noteObserved records that the stored state reflects the observations in the input, and publishes their details.
func (rb *reportBoard) noteObserved(in *core.Input, details *clusterstate.Details) {
	rb.sizes.Smooth(details.Etcd, in.Now)
	details.Reasons = rb.reasons.Update(in, rb.scrubber.Text)
	rb.mu.Lock()
	defer rb.mu.Unlock()
	rb.observed = true
	rb.observedAt = in.Now
	rb.failure = ""
	rb.blocked = nil
	rb.details = details
}

func (rb *reportBoard) lastDetails() *clusterstate.Details {
	rb.mu.Lock()
	defer rb.mu.Unlock()
	return rb.details
}

// notePass publishes the report of a pass that has ended with err.
func (rb *reportBoard) notePass(report ClusterReport, err error) {
	report.Passes = rb.passes
	var why *problem
	switch {
	case errors.Is(err, core.ErrStale):
		return
	case errors.As(err, &why):
		report.Blocked = true
		report.Ready = readout.Shown{Reason: why.Reason}
		report.Ready.SetMessage(display.Rewrite(diag.Of(why), rb.scrubber.Text))
	case err != nil:
		report.Blocked = true
		report.Ready = readout.Shown{Reason: "Failed", Message: rb.scrubber.Text(err.Error())}
	case report.State != nil:
		report.Ready = readout.Show(readout.Of(report.State.Ready), report.State.Cluster.Name)
	}
	if report.Blocked {
		rb.logOnce("pass", logKey(report.Ready, err), func() {
			events.LogStatus(rb.log, "reconciliation blocked", rb.name, "", report.Ready)
		})
	} else if rb.resetLog("pass") {
		rb.log.Info("reconciliation resumed")
	}
	rb.mu.Lock()
	defer rb.mu.Unlock()
	rb.last = report
	rb.noteFailure(report.Ready)
}

// logKey identifies a failure so that it is logged once. All requests to an unreachable store share a key.
func logKey(c readout.Shown, err error) string {
	if c.Reason == "StateUnavailable" && errors.Is(err, objectstore.ErrUnavailable) {
		return c.Reason
	}
	return c.Reason + ": " + c.Message
}

// noteFailure records why a pass ended before it stored an observation. The caller holds rb.mu.
func (rb *reportBoard) noteFailure(why readout.Shown) {
	if rb.observed || why.Reason == "Standby" {
		return
	}
	rb.failure = fmt.Sprintf("%s: %.300s", why.Reason, verdicts.Stable(why.Message))
	why.Message = verdicts.Stable(why.Message)
	rb.blocked = status.BlockedBy(why, rb.head, !rb.observedAt.IsZero())
}

// noteHistory publishes the journal, and what the status derives from it.
func (rb *reportBoard) noteHistory(c *status.ClusterStatus, journal clusterstate.Journal, lastSuccess *clusterstate.Commit, changed *statefile.ChangedSettings, now time.Time) {
	rb.mu.Lock()
	defer rb.mu.Unlock()
	rb.last.History = journal.Entries
	rb.last.Reverts = journal.Reverts
	rb.lastSuccess = lastSuccess
	rb.suspects = c.Suspects
	rb.heldChanges = c.HeldChanges
	rb.pulls = c.Pulls
	rb.changed = changed
	rb.starts = status.AdvanceStarts(rb.starts, c, now)
}

func (rb *reportBoard) noteHistoryError(err error) {
	rb.mu.Lock()
	defer rb.mu.Unlock()
	rb.historyErr = err
}

// lastSuccessfulCommit returns "" if no commit has succeeded.
func (rb *reportBoard) lastSuccessfulCommit() string {
	rb.mu.Lock()
	defer rb.mu.Unlock()
	if rb.lastSuccess == nil {
		return ""
	}
	return rb.lastSuccess.Hash
}

// refresh takes the state that was written since the pass into the report.
func (rb *reportBoard) refresh() {
	state := rb.secrets.knownState()
	rb.mu.Lock()
	defer rb.mu.Unlock()
	if state != nil {
		rb.last.State = state
	}
}

// publishRefusals lets the next run's plan list the calls that this run's contract has refused.
func (rb *reportBoard) publishRefusals(commit string) {
	if refused := rb.contract.Refused(); len(refused) > 0 {
		rb.mu.Lock()
		defer rb.mu.Unlock()
		rb.stop = &contract.Stop{Commit: commit, Refused: refused}
	}
}

// logChanges logs how the stored decision differs from the last logged one. It does not compare
// with the state that was read, which would miss the gate's writes and the status at startup.
func (rb *reportBoard) logChanges(plan core.Plan, revertText func() string) {
	changes := events.Between(cmp.Or(rb.logged, &clusterstate.State{}), plan.Next, append(plan.ResolvedInWave, plan.Resolved)...)
	events.Log(rb.log, rb.name, events.WithRevertText(changes, rb.name, sync.OnceValue(revertText)))
	rb.logged = plan.Next
}

func (rb *reportBoard) report() ClusterReport {
	rb.mu.Lock()
	defer rb.mu.Unlock()
	report := rb.last
	if rb.historyErr != nil && !report.Blocked {
		report.historyProblem = rb.scrubber.Text(rb.historyErr.Error())
	}
	return report
}

func (rb *reportBoard) progress() statefile.Progress {
	forge := rb.notifier.forgeProblem()
	rb.mu.Lock()
	defer rb.mu.Unlock()
	p := statefile.Progress{Details: rb.details, LastSuccess: rb.lastSuccess, Suspects: rb.suspects, ForgeProblem: forge, Starts: rb.starts, Stop: rb.stop}
	p.HeldChanges = rb.heldChanges
	p.Pulls = rb.pulls
	p.Changed = rb.changed
	p.Blocked = rb.blocked
	p.Current = !rb.mode.single && rb.failure == "" && rb.clock.Since(rb.observedAt) <= passOverdue
	if !p.Current {
		p.ObservedAt, p.Once, p.Problem = rb.observedAt.UTC(), rb.mode.single && !rb.observedAt.IsZero(), rb.failure
	}
	return p
}
