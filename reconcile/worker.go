package reconcile

import (
	"context"
	"time"

	"ichor.maesh.dev/internal/network/nodeproxy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/internal/journal"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/readout"
)

// worker runs one cluster. Each of its parts owns its fields, and offers methods to the others.
// Unless a part says otherwise, only the goroutine that runs the cluster uses it.
type worker struct {
	*scope
	// agent is for the worker alone. Its parts get only what they need of it.
	agent *Agent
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
	decided core.Plan
}

// newWorker connects the parts. Each uses only those before it.
func newWorker(a *Agent, name string) *worker {
	s := &scope{name: name, log: a.log.With("cluster", name), wake: make(chan struct{}, 1), logKeys: map[string]string{},
		mode: &a.runMode, clock: a.clock, clocks: a.clocks, timing: a.timing, scrubber: a.scrubber}
	config, lease := a.config, a.leaseOf(name)
	openState := stateOpener(config.OpenState).redacting(a.scrubber)
	starting := readout.Shown{Reason: "Starting", Message: "the cluster has not been reconciled yet"}
	w := &worker{scope: s, agent: a}
	w.secrets = &secretsBundle{scope: s, source: a.source, commits: a.history, keys: a.keys, openState: openState, openNodes: config.OpenNodes}
	w.reports = &reportBoard{scope: s, secrets: w.secrets, branch: &a.branch, notifier: a.notifier,
		last: ClusterReport{Name: name, Blocked: true, Ready: starting}}
	w.writer = &stateWriter{scope: s, secrets: w.secrets, lease: lease, shard: a.shard(name)}
	w.revision = &selectedRevision{scope: s, secrets: w.secrets, writer: w.writer, source: a.source, commits: a.history, branch: &a.branch, keys: a.keys,
		singleAgent: config.SingleAgent, takesBackups: a.backups != nil, verifiesCommits: config.CommitSigners != nil}
	w.operations = &operationSource{scope: s, writer: w.writer, commits: a.history,
		bell: a.bell, listInbox: config.Inbox, loadSigners: config.Signers, skew: config.Skew, runExisting: config.RunExisting,
		begun: map[string]string{}, taken: map[string]string{}, judged: map[string]bool{}, unbegun: map[string]string{}}
	w.kube = &kubeClient{scope: s, secrets: w.secrets, connect: config.OpenKubernetes}
	w.probes = &pathProbes{scope: s, secrets: w.secrets, kube: w.kube, cacheDir: config.CacheDir}
	w.failures = &failureLogs{scope: s, secrets: w.secrets}
	w.machines = &machineObserver{scope: s, secrets: w.secrets, revision: w.revision, probes: w.probes, failures: w.failures,
		source: a.source, commits: a.history, keys: a.keys, mark: a.mark}
	w.promotion = &promotionWatch{scope: s, revision: w.revision, source: a.source, commits: a.history, openState: openState}
	w.calls = &callSender{scope: s, secrets: w.secrets, writer: w.writer, revision: w.revision, kube: w.kube, machines: w.machines,
		keys: a.keys, lease: lease, open: &a.open, configFor: w.machines.configFor, deferred: map[string]deferral{}, sending: map[string]bool{}}
	w.restores = &restoreDriver{scope: s, secrets: w.secrets, writer: w.writer, revision: w.revision, kube: w.kube,
		places: a.backups, lease: lease, recoveryTiming: config.RecoveryTiming}
	w.backups = &backupRunner{scope: s, secrets: w.secrets, writer: w.writer, revision: w.revision, restores: w.restores, reports: w.reports,
		places: a.backups, source: a.source, commits: a.history, keys: a.keys}
	tracer := &journal.Tracer{Cluster: name, Source: a.source, Commits: a.history, Scrubber: a.scrubber,
		Applied: w.revision.contents, Steps: w.revision.steps, Bundle: w.secrets.bundle, Identities: w.machines.identities}
	w.history = &historyKeeper{scope: s, secrets: w.secrets, writer: w.writer, revision: w.revision, reports: w.reports,
		tracer: tracer, branch: &a.branch, notifier: a.notifier}
	tracer.Recorded = w.history.recorded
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
	timer := w.clock.NewTimer(wait)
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
	wait = w.timing.Busy
	defer w.scrubber.Recover(func(text string) {
		w.reportPass(trouble("InternalError", "reconciliation failed: %s", text))
	})
	started := w.clock.Now()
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
		kept := w.history.entries()
		report.History = kept.Entries
		report.Reverts = kept.Reverts
	}
	report.State = w.revision.withCommit(w.secrets.knownState())
	report.queued = w.operations.queued(report.State)
	w.reports.notePass(report, err)
}

// report is safe to call from any goroutine.
func (w *worker) report() ClusterReport {
	report := w.reports.report()
	report.Logs = w.failures.excerpts()
	return report
}
