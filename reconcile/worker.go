package reconcile

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"ichor.maesh.dev/backup/keeper"
	"ichor.maesh.dev/internal/contract"
	"ichor.maesh.dev/internal/diag"
	"ichor.maesh.dev/internal/nodeproxy"
	"ichor.maesh.dev/internal/sealed"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/events"
	"ichor.maesh.dev/reconcile/internal/gate"
	"ichor.maesh.dev/reconcile/internal/revisions"
	"ichor.maesh.dev/reconcile/internal/status"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// worker runs one cluster.
type worker struct {
	agent *Agent
	name  string
	log   *slog.Logger
	wake  chan struct{}
	// contract is nil unless the worker runs a confirmed plan. It is set before the first pass.
	contract *contract.Contract
	// onlyOperations is set in a run that is for signed operations alone.
	onlyOperations bool
	// pin is nil unless the run must leave the cluster on its commit.
	pin *pin

	// The rest belongs to the goroutine that runs the cluster.
	good   *revisions.Contents
	opened *revisions.Contents // the revision that the bundle was last opened from
	// openedWith decrypted declared.
	openedWith *sealed.Identities
	// published identifies the files whose public values the scrubber has.
	published *revisions.Digest
	// searchedFrom is a commit whose history has no readable bundle.
	searchedFrom string
	// declared has the bundles of opened, and nextErr is why its next bundle is unusable. bundle
	// is the form of declared that the machines use.
	declared *talos.Bundle
	nextErr  error
	bundle   *talos.Bundle
	// authorities describes the CAs of bundle.
	authorities statefile.Authorities
	state       StateStore
	nodes       gate.TalosNodes
	compare     *Comparer
	// selection is the last result of selecting a revision, for the applied and newest commits in
	// selectedFor.
	selection   revisions.Selection
	selectedFor [2]string
	// storedFiles are the cluster's files at the commit that the state names.
	storedFiles clusterFiles
	unstored    *unstoredCommit
	suspect     suspect
	// origins caches what brought the change of each commit that the workloads hold.
	origins map[string]origin
	// described caches the result of changedSettings.
	described *statefile.ChangedSettings
	// earlier is why the bundle was opened from an older commit that the cluster may never have had.
	// No state is created from such a bundle.
	earlier string
	// owned means that this process is the writer. token is the lease under which it took over,
	// lostTo the lease under which it was displaced, and epoch its writer epoch.
	owned  bool
	token  uint64
	lostTo uint64
	epoch  uint64
	// quietSince is when the writer that displaced this process last wrote, and quietAt the state's
	// generation then, or 0 if it has not been read yet.
	quietSince statefile.Instant
	quietAt    uint64
	// ownedAt is when this process became the writer, and readAt when its last state read started.
	ownedAt statefile.Instant
	readAt  time.Time
	known   core.KnownMoments
	// idle means that the last pass found nothing to do.
	idle bool
	// decided is the last stored decision, by which a foreground run tells when to end.
	decided Plan
	// logged is the state that the log last described, and logKeys the last text of each logOnce key.
	logged  *statefile.State
	logKeys map[string]string
	// deferred are machines whose first config, uncordon or Node update has just failed.
	deferred map[string]deferral
	// failures are those of the machines that are being changed.
	failures map[string]knownFailure

	// kube holds the cluster's Kubernetes client and the progress of the current drains, by DrainKey.
	kube struct {
		api       gate.KubernetesAPI
		servers   []string
		bundle    *talos.Bundle
		drains    map[string]*kube.Drain
		endpoints map[string]*endpointProbe
		kubelets  map[string]kubeletCheck
		leases    nodeLeases
		storage   storageSurvey
	}

	// baselines has the last probes before a change, and proofs those after it.
	baselines, proofs map[core.Probe]proof

	// opFiles are the operation files of the newest revision, and inbox those delivered without Git.
	// The other fields hold this process's results; see Operations.
	opFiles      operationFiles
	inbox        inboxFiles
	begun, taken map[string]string
	judged       map[string]bool
	unbegun      map[string]string
	refused      refusals

	// keeper runs the cluster's backups, independently of the passes.
	keeper *keeper.Keeper
	// due runs the backups that are due, for an agent that makes a single pass.
	due func(context.Context)

	// restoration is the restore that this process drives, if any.
	restoration *restoration

	history historyLog

	passes PassCount
	// observed means that the current pass has stored its observation.
	observed bool
	// compared is replaced, never changed: reports share it.
	compared map[string]time.Time
	// stored is compared as of the last stored decision.
	stored map[string]time.Time

	promotion promotion

	jobs    jobs
	pacer   pacer
	sizes   status.Sizes
	reasons status.Reasons
	// detached are the installs that run in the background.
	detached sync.WaitGroup
	// stalls times the waits of the cluster.
	stalls status.StallWatch

	mu   sync.Mutex
	last ClusterReport
	logs []ComponentLog
	// unsent are the nonces of the last intents whose calls this process did not make, and sending
	// those of the detached calls.
	unsent  []string
	sending map[string]bool
	// details are published with the progress.
	details     *statefile.Details
	lastSuccess *statefile.Commit
	toRevert    string
	heldChanges *statefile.HeldChanges
	// changed has the settings of the suspected commits, or is nil.
	changed *statefile.ChangedSettings
	starts  *statefile.Starts
	stop    *contract.Stop
	// historyErr is why the journal could not be read or written after the last pass.
	historyErr error
	// observedAt is the time of the last stored observation, and failure why a later pass stored none.
	observedAt time.Time
	failure    string
}

func newWorker(a *Agent, name string) *worker {
	return &worker{agent: a, name: name, log: a.log.With("cluster", name), wake: make(chan struct{}, 1), logKeys: map[string]string{},
		deferred: map[string]deferral{}, begun: map[string]string{}, taken: map[string]string{}, judged: map[string]bool{}, unbegun: map[string]string{},
		sending: map[string]bool{},
		last:    ClusterReport{Name: name, Blocked: true, Ready: statefile.Condition{Reason: "Starting", Message: "the cluster has not been reconciled yet"}}}
}

func (w *worker) poke() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// run makes passes until ctx ends.
func (w *worker) run(ctx context.Context) {
	defer w.close()
	for ctx.Err() == nil {
		w.sleep(ctx, w.once(ctx))
	}
}

// sleep waits for the next pass, unless the worker is woken.
func (w *worker) sleep(ctx context.Context, wait time.Duration) {
	if wait <= 0 {
		return
	}
	timer := w.agent.clock.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-timer.C():
	case <-w.wake:
	}
}

func (w *worker) close() {
	w.detached.Wait()
	w.jobs.stop()
	w.dropRestore()
	if w.keeper != nil {
		w.keeper.Close()
	}
	if w.nodes != nil {
		w.nodes.Close()
	}
	w.storeUnstored()
}

// once makes one pass and records its result. A panic fails only this cluster's pass.
func (w *worker) once(ctx context.Context) (wait time.Duration) {
	ctx = nodeproxy.Select(ctx, w.name)
	wait = w.agent.timing.Busy
	defer w.agent.scrubber.Recover(func(text string) {
		w.recordPass(trouble("InternalError", "reconciliation failed: %s", text))
	})
	started := w.agent.clock.Now()
	w.observed = false
	next, err := w.pass(ctx)
	if !w.owned {
		w.jobs.stop()
	}
	if w.keeper != nil && !w.owned {
		w.keeper.Stop() // another process is the writer, or may soon be
	}
	if ctx.Err() != nil {
		return next
	}
	w.passes.Count++
	w.passes.Spent += w.agent.clock.Since(started)
	if err == nil {
		w.passes.LastWhole = w.agent.clock.Now()
	}
	w.recordPass(err)
	w.recordHistory(ctx)
	if w.good != nil {
		w.agent.reached(w.name, w.good.Revision.Commit)
	}
	return next
}

// recordPass updates the cluster's report after a pass.
func (w *worker) recordPass(err error) {
	report := ClusterReport{Name: w.name, Passes: w.passes, Compared: w.compared}
	if w.owned {
		report.History, report.Reverts = w.history.Entries, w.history.Reverts
	}
	if w.state != nil {
		state, _ := w.state.Known()
		report.State = w.unstored.applyToState(state)
	}
	var why *problem
	switch {
	case errors.Is(err, core.ErrStale):
		return
	case errors.As(err, &why):
		report.Blocked = true
		report.Ready = statefile.Condition{Reason: why.Reason}
		report.Ready.SetMessage(diag.Of(why).Redact(w.agent.scrubber.Text))
	case err != nil:
		report.Blocked = true
		report.Ready = statefile.Condition{Reason: "Failed", Message: w.agent.scrubber.Text(err.Error())}
	case report.State != nil:
		report.Ready = report.State.Ready
	}
	if report.Blocked {
		w.logOnce("pass", logKey(report.Ready, err), func() {
			events.LogStatus(w.log, "reconciliation blocked", w.name, "", report.Ready)
		})
	} else if w.logKeys["pass"] != "" {
		delete(w.logKeys, "pass")
		w.log.Info("reconciliation resumed")
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.last = report
	w.noteFailure(report.Ready)
}

// logKey identifies a failure so that it is logged once. All requests to an unreachable store share a key.
func logKey(c statefile.Condition, err error) string {
	if c.Reason == "StateUnavailable" && errors.Is(err, statefile.ErrUnavailable) {
		return c.Reason
	}
	return c.Reason + ": " + c.Message
}

func (w *worker) report() ClusterReport {
	w.mu.Lock()
	defer w.mu.Unlock()
	report := w.last
	report.Logs = w.logs
	if w.historyErr != nil && !report.Blocked {
		report.historyProblem = w.agent.scrubber.Text(w.historyErr.Error())
	}
	return report
}

// logOnce calls log if text differs from the last text under key.
func (w *worker) logOnce(key, text string, log func()) {
	if w.logKeys[key] != text {
		w.logKeys[key] = text
		log()
	}
}

// logChanges logs how the stored decision differs from the last logged one. It does not compare
// with the state that was read, which would miss the gate's writes and the status at startup.
func (w *worker) logChanges(plan Plan) {
	events.Log(w.log, w.name, events.Between(cmp.Or(w.logged, &statefile.State{}), plan.Next, append(plan.ResolvedInWave, plan.Resolved)...))
	w.logged = plan.Next
}
