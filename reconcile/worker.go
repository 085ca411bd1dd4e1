package reconcile

import (
	"context"
	"time"

	"ichor.maesh.dev/internal/network/nodeproxy"
	"ichor.maesh.dev/reconcile/internal/engine/core"
	"ichor.maesh.dev/reconcile/internal/report/status"
	"ichor.maesh.dev/statefile"
)

// worker runs one cluster. Each of its parts owns its fields, and offers methods to the others.
// Unless a part says otherwise, only the goroutine that runs the cluster uses it.
type worker struct {
	*scope
	// onlyOperations is set in a run that is for signed operations alone.
	onlyOperations bool

	secrets    *secretsBundle
	writer     *stateWriter
	revision   *selectedRevision
	operations *operationSource
	kube       *kubeClient
	probes     *pathProbes
	failures   *failureLogs
	machines   *machineObserver
	promotion  *promotionWatch
	calls      *callSender
	restores   *restoreDriver
	backups    *backupRunner
	history    *historyKeeper
	reports    *reportBoard

	// known is when this process first saw each moment of the state.
	known core.KnownMoments
	// stalls times the waits of the cluster.
	stalls status.StallWatch
	// idle means that the last pass found nothing to do.
	idle bool
	// decided is the last stored decision, by which a foreground run tells when to end.
	decided Plan
}

// newWorker connects the parts. Each uses only those before it.
func newWorker(a *Agent, name string) *worker {
	s := &scope{agent: a, name: name, log: a.log.With("cluster", name), wake: make(chan struct{}, 1), logKeys: map[string]string{}}
	starting := statefile.Condition{Reason: "Starting", Message: "the cluster has not been reconciled yet"}
	w := &worker{scope: s}
	w.secrets = &secretsBundle{scope: s}
	w.reports = &reportBoard{scope: s, secrets: w.secrets, last: ClusterReport{Name: name, Blocked: true, Ready: starting}}
	w.writer = &stateWriter{scope: s, secrets: w.secrets}
	w.revision = &selectedRevision{scope: s, secrets: w.secrets, writer: w.writer}
	w.operations = &operationSource{scope: s, secrets: w.secrets, writer: w.writer,
		begun: map[string]string{}, taken: map[string]string{}, judged: map[string]bool{}, unbegun: map[string]string{}}
	w.kube = &kubeClient{scope: s, secrets: w.secrets}
	w.probes = &pathProbes{scope: s, secrets: w.secrets, kube: w.kube}
	w.failures = &failureLogs{scope: s, secrets: w.secrets}
	w.machines = &machineObserver{scope: s, secrets: w.secrets, revision: w.revision, probes: w.probes, failures: w.failures}
	w.promotion = &promotionWatch{scope: s, revision: w.revision}
	w.calls = &callSender{scope: s, secrets: w.secrets, writer: w.writer, revision: w.revision, kube: w.kube, machines: w.machines,
		deferred: map[string]deferral{}, sending: map[string]bool{}}
	w.restores = &restoreDriver{scope: s, secrets: w.secrets, revision: w.revision, kube: w.kube}
	w.backups = &backupRunner{scope: s, secrets: w.secrets, revision: w.revision, restores: w.restores, reports: w.reports}
	w.history = &historyKeeper{scope: s, secrets: w.secrets, writer: w.writer, revision: w.revision, machines: w.machines, reports: w.reports}
	return w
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
	w.calls.waitForDetached()
	w.calls.stopJobs()
	w.restores.drop()
	w.backups.close()
	w.secrets.closeNodes()
	w.revision.storeUnstored()
}

// once makes one pass and reports its result. A panic fails only this cluster's pass.
func (w *worker) once(ctx context.Context) (wait time.Duration) {
	ctx = nodeproxy.Select(ctx, w.name)
	wait = w.agent.timing.Busy
	defer w.agent.scrubber.Recover(func(text string) {
		w.reportPass(trouble("InternalError", "reconciliation failed: %s", text))
	})
	started := w.agent.clock.Now()
	w.reports.beginPass()
	next, err := w.pass(ctx)
	if !w.writer.owns() { // Another process is the writer, or may soon be.
		w.calls.stopJobs()
		w.backups.stop()
	}
	if ctx.Err() != nil {
		return next
	}
	w.reports.countPass(started, err)
	w.reportPass(err)
	w.history.record(ctx)
	if selected := w.revision.contents(); selected != nil {
		w.agent.reached(w.name, selected.Revision.Commit)
	}
	return next
}

// reportPass updates the cluster's report after a pass.
func (w *worker) reportPass(err error) {
	report := ClusterReport{Name: w.name, Compared: w.machines.comparedAt()}
	if w.writer.owns() {
		journal := w.history.entries()
		report.History = journal.Entries
		report.Reverts = journal.Reverts
	}
	if store := w.secrets.state(); store != nil {
		state, _ := store.Known()
		report.State = w.revision.withCommit(state)
	}
	report.queued = w.operations.queued(report.State)
	w.reports.notePass(report, err)
}

// report is safe to call from any goroutine.
func (w *worker) report() ClusterReport {
	report := w.reports.report()
	report.Logs = w.failures.excerpts()
	return report
}
