package reconcile

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/utils/clock"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/helper/sleep"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/notice"
	"ichor.maesh.dev/reconcile/engine/activity"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/reconcile/revisions"
	"ichor.maesh.dev/reconcile/setup"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/secretbundle"
)

// Config configures an [Agent].
type Config struct {
	Source    Source
	Validator Validator
	// OtherCommits, if set, makes [Open] find the commits that are no longer on the branch.
	OtherCommits func(commit string) (*gitsource.Revision, error)
	// Paths are the repository directories to load. Empty means the entire repository.
	Paths []string
	// AllowRewind lets each cluster accept one revision that does not descend from its current one.
	AllowRewind bool
	// PollInterval is the interval between Git polls, with 10% jitter.
	PollInterval time.Duration

	// Leases holds one lease per shard.
	Leases []ShardLease
	// OpenState opens a cluster's state, and OpenNodes returns a client for its machines.
	OpenState func(cluster string, bundle *secretbundle.Bundle) (gate.StateStore, error)
	OpenNodes func(bundle *secretbundle.Bundle) gate.Nodes
	// OpenKubernetes returns a client for a cluster's API servers. If it is nil, machines cannot be
	// drained before a reboot.
	OpenKubernetes func(bundle *secretbundle.Bundle, servers []string) (gate.Kubernetes, error)
	// Identities returns the identities that decrypt files. It is called on every use, so changes
	// take effect without a restart.
	Identities func() (*sealed.Identities, error)
	// Backups enables backups. If it is nil, the agent rejects backup documents.
	Backups *Backups
	// StateEndpoint is the host of the state backend, if any. The agent warns if it is inside a
	// managed cluster.
	StateEndpoint string
	// Signers returns the allowed signers of operations and is called on every use. If it is nil,
	// every operation is refused.
	Signers func() (*operation.AllowedSigners, error)
	// CommitSigners returns the allowed signers of commits and is called on every use. If it is
	// nil, commits need no signature.
	CommitSigners func() (operation.CommitSigners, error)
	// Inbox, if set, reads the operations submitted outside Git.
	Inbox func(ctx context.Context, cluster string) (files []statefile.InboxFile, more bool, err error)
	// Bell returns a counter that changes when any inbox receives a submission. If it is nil, every
	// inbox is listed each time that Bell would be called.
	Bell func(ctx context.Context) (uint64, error)
	// NodeName is the Kubernetes Node that hosts the agent, or empty if that is not a managed
	// machine. The form cluster/node distinguishes machines with the same name in different
	// clusters.
	NodeName string
	// RunExisting names operations to run even though they predate a recreated state.
	RunExisting []string
	// Skew, if set, returns the last measured offset between the local clock and the state
	// backend's.
	Skew func() time.Duration
	// CacheDir, if set, is where the agent remembers which cluster endpoints have answered this computer.
	CacheDir string
	// Mark is the hash of the state's location.
	Mark            string
	TrustedNetworks []netip.Prefix
	// SingleAgent indicates a backend without conditional writes. It is recorded in each state.
	SingleAgent bool
	// Notify, if set, receives each notification, without secrets. It must not block, and may be
	// called from several goroutines.
	Notify func(notice.Message)
	// ForgeProblem, if set, returns why the forge refuses commit statuses, or "".
	ForgeProblem func() string

	Timing core.Timing
	// RecoveryTiming holds the timeouts of restores. It defaults to [recovery.DefaultTiming].
	RecoveryTiming recovery.Timing
	// RecoverFlags are the flags that give `ichor restore --recover-cluster` the same access as
	// this agent. They appear in messages that suggest that command.
	RecoverFlags string
	// WatchesCheckout is set if the source is a working copy, so that remedies need no push.
	WatchesCheckout bool
	Clock           clock.WithTickerAndDelayedExecution
	Clocks          statefile.Clocks
	Log             *slog.Logger
	// Scrubber hides secrets in the state and the status. If it is nil, the agent uses its own, and also applies it to Log.
	Scrubber *scrub.Scrubber
}

// ShardLease is the lease of one shard. [*statefile.Lease] implements it.
type ShardLease interface {
	gate.Lease
	Run(ctx context.Context, changed func(statefile.LeaseStatus)) error
	Status() statefile.LeaseStatus
	Release(ctx context.Context) error
}

// Agent reconciles each cluster independently, so that a failing cluster does not delay others.
type Agent struct {
	config   Config
	source   Source
	history  *revisions.History
	leases   []ShardLease
	backups  *Backups
	mark     string
	trusted  []netip.Prefix
	timing   core.Timing
	clock    clock.WithTickerAndDelayedExecution
	clocks   statefile.Clocks
	log      *slog.Logger
	scrubber *scrub.Scrubber
	// resources is nil unless Open has made the agent.
	resources *setup.Resources
	// open counts calls to nodes that are under way.
	open atomic.Int64
	// Workers share these.
	runMode
	notifier
	branch watchedBranch
	keys   *keyring
	bell   *inboxBell
	// inside is what the state's endpoint was last said to be, rights who was last said to be allowed to sign what.
	inside, rights string
	// discovered is the last commit whose clusters have workers, or empty. Only polling uses it.
	discovered string
	// aborted means that this pass was interrupted or could not start.
	aborted atomic.Bool

	notices ownNotices

	mu sync.Mutex
	// untrusted is why the newest revision isn't even believed in which clusters there are; empty when it is.
	untrusted string
	workers   map[string]*worker
	on        map[string]string // by cluster, the commit that it is on
	marked    string            // the commit that was marked good last
	polled    chan struct{}     // closed and made anew when the repository was asked
	poll      chan struct{}     // asks for a poll now
}

func (c *Config) setDefaults() {
	if c.Timing == (core.Timing{}) {
		c.Timing = core.DefaultTiming()
	}
	if c.RecoveryTiming == (recovery.Timing{}) {
		c.RecoveryTiming = recovery.DefaultTiming()
	}
	if c.PollInterval <= 0 {
		c.PollInterval = time.Minute
	}
	if c.Clock == nil {
		c.Clock = clock.RealClock{}
	}
	if c.Scrubber == nil {
		c.Scrubber = scrub.New()
		c.Log = slog.New(c.Scrubber.Handler(cmp.Or(c.Log, slog.Default()).Handler()))
	}
}

// New returns an Agent that works with given parts, such as the fakes of a test. Programs use [Open].
func New(config Config) *Agent {
	config.setDefaults()
	a := &Agent{runMode: runMode{runner: statefile.RunnerAgent}, config: config, source: config.Source, leases: config.Leases, backups: config.Backups, mark: config.Mark,
		trusted: config.TrustedNetworks, timing: config.Timing, clock: config.Clock, clocks: config.Clocks, log: config.Log,
		scrubber: config.Scrubber, workers: map[string]*worker{}, on: map[string]string{}, polled: make(chan struct{}), poll: make(chan struct{}, 1)}
	a.notifier = notifier{send: config.Notify, refusal: config.ForgeProblem, scrubber: a.scrubber}
	a.keys = &keyring{identities: config.Identities, scrubber: a.scrubber}
	if config.Bell != nil {
		a.bell = &inboxBell{ask: config.Bell, clock: a.clock, maxAge: a.timing.Inbox}
	}
	a.history = revisions.New(revisions.Config{Source: config.Source, Validator: config.Validator, Roots: config.Paths,
		AllowRewind: config.AllowRewind, Backups: config.Backups != nil, Identities: config.Identities, Signers: config.CommitSigners})
	return a
}

// Poke triggers an immediate Git poll.
func (a *Agent) Poke() {
	select {
	case a.poll <- struct{}{}:
	default:
	}
}

// Run reconciles until ctx is done. It then waits for in-flight node calls and releases its leases.
func (a *Agent) Run(ctx context.Context) error {
	a.greet()
	var background, work sync.WaitGroup
	leasing, stopLeasing := context.WithCancel(context.WithoutCancel(ctx))
	defer stopLeasing()
	for n, lease := range a.leases {
		background.Go(func() { a.keepLease(leasing, n, lease) })
	}
	if firstPoll := a.polled; a.config.Notify != nil {
		work.Go(func() { a.watchSelf(ctx, firstPoll) })
	}
	work.Go(func() { a.pollLoop(ctx) })
	work.Go(func() { a.runClusters(ctx) })
	work.Wait()
	stopLeasing()
	background.Wait()
	a.release()
	a.log.Info("agent stopped; no node calls are in progress")
	return nil
}

// greet says at start what whoever runs this should know.
func (a *Agent) greet() {
	if a.config.CommitSigners == nil {
		a.log.Info("agent starting; commit signatures are not checked, so anyone who can push has full control of the clusters (see --verify-commits)",
			"shards", len(a.leases), "state", a.mark)
	} else {
		a.log.Info("agent starting; only commits from allowed signers are applied", "shards", len(a.leases), "state", a.mark)
		a.greetSigners()
	}
	if a.config.Signers == nil {
		a.log.Warn("no operation signers are configured, so operations will be refused (see --allowed-signers)")
	}
}

// greetSigners says who may sign commits.
func (a *Agent) greetSigners() {
	signers, err := a.config.CommitSigners()
	if err != nil {
		a.log.Error("cannot load commit signers; new commits will not be applied", "problem", err)
		return
	}
	for _, who := range signers.Names() {
		a.log.Info("allowed commit signer", "signer", who)
	}
	if len(signers.Names()) == 0 {
		a.log.Warn("no commit signers are allowed; new commits will not be applied")
	}
}

// Once reconciles every cluster once while holding the leases, and returns a report. If a previous
// agent left an unresolved call, it first waits until that can no longer arrive
// (Timing.WriterQuiet). It completes any config change in try mode, which the machine would
// otherwise roll back, and any operation that it starts, so that no machine is left drained.
func (a *Agent) Once(ctx context.Context) (Report, error) {
	a.runner = statefile.RunnerOnce
	end, err := a.beginSingle(ctx)
	if err != nil {
		return Report{}, err
	}
	a.passAll(ctx)
	if left := a.quietLeft(); left > 0 {
		_ = sleep.For(ctx, a.clock, left)
		a.passAll(ctx)
	}
	for ends := a.clock.Now().Add(core.TryTimeout(a.timing, true) + a.timing.Observe); a.trying() && ctx.Err() == nil && a.clock.Now().Before(ends); {
		_ = sleep.For(ctx, a.clock, a.timing.Busy)
		a.passAll(ctx)
	}
	// The limit outlasts the longest wait for proof that a call never started.
	limit := max(a.timing.MendCap, core.LegacyUpgradeTimeout(a.timing)+2*a.timing.Patience)
	working := func() bool {
		kinds := []func() bool{a.operating, a.upgrading, a.holdingGate, a.preparingReboot, a.testingChange, a.trying}
		return slices.ContainsFunc(kinds, func(runs func() bool) bool { return runs() })
	}
	for ends := a.clock.Now().Add(limit); working() && ctx.Err() == nil && a.clock.Now().Before(ends); {
		if a.upgrading() || a.restoring() {
			a.backupsOnce(ctx)
		}
		_ = sleep.For(ctx, a.clock, a.timing.Busy)
		a.passAll(ctx)
	}
	a.backupsOnce(ctx)
	report := a.Report()
	end(ctx.Err() == nil)
	return report, ctx.Err()
}

// beginSingle reads the repository once and waits for the leases. The caller must call end, which
// releases them, unless there is an error.
func (a *Agent) beginSingle(ctx context.Context) (end func(completed bool), err error) {
	a.single = true
	a.greet()
	leasing, stopLeasing := context.WithCancel(context.WithoutCancel(ctx))
	var background sync.WaitGroup
	ready := make(chan struct{}, len(a.leases))
	for n, lease := range a.leases {
		background.Go(func() {
			a.runLease(leasing, n, lease, func(s statefile.LeaseStatus) {
				select {
				case ready <- struct{}{}:
				default:
				}
			})
		})
	}
	end = func(completed bool) {
		for _, w := range a.current() {
			w.calls.stopJobs()
			w.calls.waitForDetached()
		}
		a.aborted.Store(!completed)
		stopLeasing()
		background.Wait()
		a.release()
	}
	a.pollOnce(ctx)
	switch head, gitProblem := a.branch.head(); {
	case head == nil:
		end(false)
		return nil, fmt.Errorf("cannot read the repository: %s", gitProblem)
	case a.discovered != head.Commit:
		end(false)
		return nil, fmt.Errorf("cannot determine the clusters at revision %.12s; see the log", head.Commit)
	}
	a.awaitLeases(ctx, ready)
	return end, nil
}

func (a *Agent) passAll(ctx context.Context) {
	var group sync.WaitGroup
	for _, w := range a.current() {
		group.Go(func() { w.once(ctx) })
	}
	group.Wait()
}

// quietLeft is how long the call that an earlier agent began must be waited out before anything else is done. Without that
// wait agents that make one pass each would wait for the same call for ever.
func (a *Agent) quietLeft() time.Duration {
	longest := time.Duration(0)
	for _, w := range a.current() {
		r := w.report()
		if s := r.State; s != nil && !r.Blocked && slices.ContainsFunc(s.Intents(), func(i *clusterstate.Intent) bool { return i.Writer.Epoch != s.Writer.Epoch }) {
			longest = max(longest, a.timing.WriterQuiet-w.writer.age())
		}
	}
	return longest
}

// trying says whether a config is being tried somewhere, which somebody must confirm.
func (a *Agent) trying() bool {
	for _, c := range a.Report().Clusters {
		if s := c.State; s != nil && !c.Blocked && activity.Trying(s) {
			return true
		}
	}
	return false
}

// preparingReboot reports whether a config's reboot is being drained for, or a reboot has no outcome.
// Only an agent that stays for a while can give up on that drain, or prove that the call never started.
func (a *Agent) preparingReboot() bool {
	return slices.ContainsFunc(a.Report().Clusters, func(c ClusterReport) bool {
		return c.State != nil && !c.Blocked && slices.ContainsFunc(c.State.Flights, func(f clusterstate.Flight) bool {
			draining := f.Rollout != nil && f.Rollout.Phase == clusterstate.PhaseDrain && f.Rollout.Stopped == diag.None && c.State.Lock != nil
			return draining || f.Intent != nil && f.Intent.Outcome == "" && f.Intent.Action == string(core.ActReboot)
		})
	})
}

// operating says whether an operation goes on that needs nothing but further passes.
func (a *Agent) operating() bool {
	for _, c := range a.Report().Clusters {
		if c.State == nil || c.Blocked {
			continue
		}
		for _, op := range c.State.Operations {
			if op.Phase == clusterstate.OperationRunning && op.Kind != string(schema.OperationEtcdBackup) {
				return true
			}
		}
	}
	return false
}

// restoring reports whether a restore runs, which needs the snapshots that it requests from this same run.
func (a *Agent) restoring() bool {
	return slices.ContainsFunc(a.Report().Clusters, func(c ClusterReport) bool { return c.State != nil && core.Restoring(c.State) != nil })
}

// upgrading reports whether an upgrade advanced in the last pass of any cluster.
func (a *Agent) upgrading() bool {
	return slices.ContainsFunc(a.current(), func(w *worker) bool {
		r := w.report()
		if r.State == nil || r.Blocked || r.State.Upgrade == nil && !r.State.Manifests.Pending() {
			return false
		}
		return w.calls.awaitsJobs() || r.State.Lock != nil && core.OwnLock(r.State.Lock)
	})
}

// awaitLeases waits until each lease is held, or has been another's for longer than a whole life of it.
func (a *Agent) awaitLeases(ctx context.Context, changed <-chan struct{}) {
	patience := a.clock.NewTimer(2*statefile.LeaseTTL + statefile.LeaseRenew)
	defer patience.Stop()
	for {
		all := true
		for _, lease := range a.leases {
			_, held := lease.Age()
			all = all && held
		}
		if all {
			return
		}
		select {
		case <-changed:
		case <-patience.C():
			return
		case <-ctx.Done():
			return
		}
	}
}

func (a *Agent) keepLease(ctx context.Context, shard int, lease ShardLease) {
	a.runLease(ctx, shard, lease, nil)
}

func (a *Agent) runLease(ctx context.Context, shard int, lease ShardLease, also func(statefile.LeaseStatus)) {
	if publisher, is := lease.(progressLease); is {
		publisher.PublishProgress(func() statefile.ShardProgress { return a.shardProgress(shard) })
		if a.config.Notify != nil && !a.single {
			publisher.InheritAnnounced(a.inheritNotices)
		}
	}
	held := false
	err := lease.Run(ctx, func(s statefile.LeaseStatus) {
		level := slog.LevelInfo
		if held && !s.Held {
			level = slog.LevelWarn
		}
		held = s.Held
		a.log.Log(ctx, level, "lease", "shard", shard, "held", s.Held, "holder", s.Holder, "token", s.Token)
		a.wakeAll()
		if also != nil {
			also(s)
		}
	})
	if err != nil && ctx.Err() == nil {
		a.log.Error("cannot maintain the lease", "shard", shard, "error", err)
	}
}

// release gives the leases back. All workers have ended, so no call is open.
func (a *Agent) release() {
	timeout := time.Second
	if a.single {
		timeout = statefile.LeaseRenew // without the release, the run looks like an agent that died
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	var group sync.WaitGroup
	for n, lease := range a.leases {
		if _, held := lease.Age(); !held {
			continue
		}
		group.Go(func() {
			if err := lease.Release(ctx); err != nil {
				a.log.Warn("cannot release the lease; it will expire", "shard", n, "error", err)
			}
		})
	}
	group.Wait()
}

// runClusters starts each worker once it is there, and waits for all of them.
func (a *Agent) runClusters(ctx context.Context) {
	var group sync.WaitGroup
	started := map[string]bool{}
	for {
		// Taken before the look at the workers, so that one that is made meanwhile is not missed.
		a.mu.Lock()
		polled := a.polled
		a.mu.Unlock()
		for _, w := range a.current() {
			if !started[w.name] {
				started[w.name] = true
				group.Go(func() { w.run(ctx) })
			}
		}
		select {
		case <-ctx.Done():
			group.Wait()
			return
		case <-polled:
		}
	}
}

func (a *Agent) current() []*worker {
	a.mu.Lock()
	defer a.mu.Unlock()
	list := make([]*worker, 0, len(a.workers))
	for _, w := range a.workers {
		list = append(list, w)
	}
	sort.Slice(list, func(i, j int) bool { return list[i].name < list[j].name })
	return list
}

func (a *Agent) wakeAll() {
	for _, w := range a.current() {
		w.poke()
	}
}

// headUnsigned reports whether the newest revision lacked an allowed signature at the last check.
func (a *Agent) headUnsigned() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.untrusted != ""
}

func (a *Agent) shard(cluster string) int { return statefile.ShardOf(cluster, max(len(a.leases), 1)) }

// leaseOf returns nil for an agent that only observes.
func (a *Agent) leaseOf(cluster string) ShardLease {
	if len(a.leases) == 0 {
		return nil
	}
	return a.leases[a.shard(cluster)]
}
