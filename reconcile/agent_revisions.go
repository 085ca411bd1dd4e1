package reconcile

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/network/nodeproxy"
	"ichor.maesh.dev/reconcile/verdicts"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/validate"
)

func (a *Agent) pollLoop(ctx context.Context) {
	for {
		a.pollOnce(ctx)
		timer := a.clock.NewTimer(gitsource.Jitter(a.config.PollInterval, rand.Float64()))
		select {
		case <-ctx.Done():
			timer.Stop()
			return
		case <-timer.C():
		case <-a.poll:
			timer.Stop()
		}
	}
}

// pollOnce fetches the newest revision. If the repository is unreachable, it uses the cached one.
func (a *Agent) pollOnce(ctx context.Context) {
	defer a.scrubber.Recover(func(text string) { a.log.Error("polling the repository failed", "panic", text) })
	revision, err := a.source.Poll(ctx)
	if ctx.Err() != nil {
		return
	}
	problem := ""
	var rewound *gitsource.RewoundError
	errors.As(err, &rewound)
	if err != nil {
		problem = verdicts.Stable(a.scrubber.Text(err.Error()))
		if revision, err = a.source.Seen(); err != nil {
			revision = nil
		}
	}
	a.history.Follow(revision, a.clock.Now())
	a.describeBranch(revision)
	previous, previousProblem := a.branch.head()
	moved := revision != nil && (previous == nil || previous.Commit != revision.Commit)
	changed := problem != previousProblem
	a.branch.notePoll(revision, problem, rewound)
	if changed && problem != "" {
		a.log.Error("cannot read the repository; clusters stay on their current revision", "problem", problem)
	} else if changed {
		a.log.Info("the repository is readable again")
	}
	if moved {
		a.log.Info("revision", "commit", revision.Commit, "subject", revision.Subject, "author", revision.Author)
	}
	wasUnsigned := a.headUnsigned()
	if moved || revision != nil && (a.discovered != revision.Commit || wasUnsigned) {
		a.tryDiscover(revision)
	}
	if moved && !a.headUnsigned() {
		a.logUnknownProxy(ctx, revision)
	}
	a.mu.Lock()
	close(a.polled)
	a.polled = make(chan struct{})
	a.mu.Unlock()
	switch {
	case changed, moved && (previous == nil || a.discovered != revision.Commit || wasUnsigned || a.headUnsigned()):
		a.wakeAll()
	case moved:
		a.wakeAffected(previous, revision)
	}
}

// logUnknownProxy reports a node proxy for a cluster that a revision lacks. It stops nothing, because
// a commit that removes one cluster must not end the backups of the others.
func (a *Agent) logUnknownProxy(ctx context.Context, revision *gitsource.Revision) {
	if nodeproxy.Check(ctx, nil) == nil {
		return // No entry names a cluster, so the revision need not be loaded.
	}
	if err := nodeproxy.Check(ctx, a.history.Load(revision).Names()); err != nil {
		a.log.Error("correct or remove the node proxy's entry, and restart the agent", "commit", revision.Commit, "problem", err)
	}
}

// wakeAffected wakes the clusters that a new revision changes, refuses or may unblock. The others
// move to it in their next regular pass.
func (a *Agent) wakeAffected(previous, revision *gitsource.Revision) {
	before, after, stopped := a.history.Load(previous), a.history.Load(revision), a.history.Validate(nil, revision)
	for _, w := range a.current() {
		report := w.report()
		stuck := report.Blocked && report.Ready.Reason != "Standby" || report.State != nil && report.State.Revision.Refused != nil
		if stuck || before.Digest(w.name) != after.Digest(w.name) || len(stopped.Of(w.name)) > 0 {
			w.poke()
		}
	}
}

// tryDiscover calls discoverClusters. After a panic, the next poll retries it, and existing clusters
// still get the revision.
func (a *Agent) tryDiscover(revision *gitsource.Revision) {
	defer a.scrubber.Recover(func(text string) {
		a.log.Error("cannot determine the clusters of a revision; retrying at the next poll", "commit", revision.Commit, "panic", text)
	})
	a.discovered = ""
	a.discoverClusters(revision)
	a.discovered = revision.Commit
}

// discoverClusters creates a worker for each cluster in the newest or the last good revision. It
// ignores unsigned commits, so that whoever can push cannot load the agent with made-up clusters.
func (a *Agent) discoverClusters(revision *gitsource.Revision) {
	var names []string
	trusted, why := a.history.NewestSigned(revision, a.clock.Now())
	if trusted != nil {
		names = a.history.Load(trusted).Names()
	}
	if last, err := a.source.LastGood(); err == nil {
		names = append(names, a.history.Load(last).Names()...)
	} else if trusted != nil && len(a.history.Load(trusted).Problems) > 0 {
		// The cache is empty, and a TalosCluster that does not decode has no name.
		whole := func(r *gitsource.Revision) bool {
			return a.history.Unsigned(r, a.clock.Now()) == "" && len(a.history.Load(r).Problems) == 0
		}
		if earlier, err := a.history.Find(trusted, whole); err == nil {
			names = append(names, a.history.Load(earlier).Names()...)
		}
	}
	a.mu.Lock()
	logged := why == a.untrusted
	a.untrusted = why
	a.mu.Unlock()
	switch {
	case why == "":
		f := a.history.Load(revision)
		for _, finding := range a.history.Validate(nil, revision).All {
			a.log.Error("revision refused for all clusters", "commit", revision.Commit, "finding", finding.String())
		}
		if len(names) == 0 && len(f.Problems) > 0 { // No worker exists that could report them.
			first := f.Problems[0]
			a.log.Error("no cluster is managed, because no TalosCluster can be read", "commit", revision.Commit,
				"file", first.File, "line", first.Line, "problem", first.Message)
		}
		a.warnInside(f.Fleet)
	case !logged:
		a.log.Error("the newest revision is not applied", "commit", revision.Commit, "problem", why)
	}
	if trusted != nil {
		a.logRights(names)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, name := range names {
		if a.workers[name] == nil {
			a.workers[name] = newWorker(a, name)
		}
	}
}

// warnInside warns once if the state backend runs inside a managed cluster.
func (a *Agent) warnInside(fleet *schema.Fleet) {
	inside := ""
	if a.config.StateEndpoint != "" {
		inside = validate.Inside(fleet, a.config.StateEndpoint)
	}
	if inside != a.inside && inside != "" {
		a.log.Warn("the state backend runs inside a managed cluster and would be lost with it; move it elsewhere", "endpoint", a.config.StateEndpoint, "is", inside)
	}
	a.inside = inside
}

// logRights logs who may sign which operations, whenever that changes.
func (a *Agent) logRights(clusters []string) {
	if a.config.Signers == nil {
		return // logged at start
	}
	signers, err := a.config.Signers()
	if err != nil {
		a.log.Error("cannot load operation signers; no operation will start", "problem", err)
		return
	}
	clusters = slices.Clone(clusters)
	slices.Sort(clusters)
	clusters = slices.Compact(clusters)
	var lines []string
	for _, right := range signers.Rights(clusters...) {
		lines = append(lines, right.String())
	}
	rights := strings.Join(lines, "\n")
	if rights == a.rights && rights != "" {
		return
	}
	a.rights = rights
	for _, line := range lines {
		a.log.Info("allowed operation signer", "right", line)
	}
	if len(lines) == 0 {
		a.log.Warn("no signer is allowed to sign operations for these clusters", "clusters", strings.Join(clusters, ", "))
	}
}

// reached records a cluster's commit. The newest commit is marked good once every cluster is on it.
func (a *Agent) reached(cluster, commit string) {
	a.mu.Lock()
	newest, _ := a.branch.head()
	a.on[cluster] = commit
	good := newest != nil && a.marked != newest.Commit
	for name := range a.workers {
		if good = good && a.on[name] == newest.Commit; !good {
			break
		}
	}
	if good {
		a.marked = newest.Commit
	}
	a.mu.Unlock()
	if !good {
		return
	}
	if err := a.source.MarkGood(commit); err != nil {
		a.log.Error("cannot save the last good revision in the cache directory", "error", a.scrubber.Text(err.Error()))
	}
}
