package reconcile

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/reconcile/internal/decide"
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

// pollOnce asks the repository, and goes on with what is in the cache where it doesn't answer.
func (a *Agent) pollOnce(ctx context.Context) {
	defer a.scrubber.Recover(func(text string) { a.log.Error("polling the repository failed", "panic", text) })
	revision, err := a.source.Poll(ctx)
	if ctx.Err() != nil {
		return
	}
	said := ""
	var rewound *gitsource.RewoundError
	errors.As(err, &rewound)
	if err != nil {
		said = decide.Stable(a.scrubber.Text(err.Error()))
		if revision, err = a.source.Seen(); err != nil {
			revision = nil
		}
	}
	a.mu.Lock()
	moved := revision != nil && (a.newest == nil || a.newest.Commit != revision.Commit)
	changed := said != a.gitProblem
	if revision != nil {
		a.newest = revision
	}
	a.gitProblem, a.rewound = said, rewound
	a.mu.Unlock()
	if changed && said != "" {
		a.log.Error("cannot read the repository; clusters stay on their current revision", "problem", said)
	} else if changed {
		a.log.Info("the repository is readable again")
	}
	if moved {
		a.log.Info("revision", "commit", revision.Commit, "subject", revision.Subject, "author", revision.Author)
	}
	if moved || revision != nil && (a.sorted != revision.Commit || a.distrusts()) {
		a.sortOrLater(revision)
	}
	a.mu.Lock()
	close(a.polled)
	a.polled = make(chan struct{})
	a.mu.Unlock()
	if moved || changed {
		a.wakeAll()
	}
}

// sortOrLater sorts the clusters of a revision. What came of a panic is tried again at the next poll, and keeps no cluster that has a worker
// from the revision.
func (a *Agent) sortOrLater(revision *gitsource.Revision) {
	defer a.scrubber.Recover(func(text string) {
		a.log.Error("cannot determine the clusters of a revision; retrying at the next poll", "commit", revision.Commit, "panic", text)
	})
	a.sorted = ""
	a.sortClusters(revision)
	a.sorted = revision.Commit
}

// sortClusters makes a worker for each cluster that the newest revision, or the last good one, speaks of. Where commits must be signed,
// the newest that is says which clusters there are: who can push unsigned ones must not keep the agent busy with clusters that aren't.
func (a *Agent) sortClusters(revision *gitsource.Revision) {
	var names []string
	trusted, why := a.history.trusted(revision, a.clock.Now())
	if trusted != nil {
		names = a.history.load(trusted).clusters()
	}
	if last, err := a.source.LastGood(); err == nil {
		names = append(names, a.history.load(last).clusters()...)
	}
	a.mu.Lock()
	said := why == a.untrusted
	a.untrusted = why
	a.mu.Unlock()
	switch {
	case why == "":
		f := a.history.load(revision)
		for _, finding := range a.history.judge(nil, revision).All {
			a.log.Error("revision refused for all clusters", "commit", revision.Commit, "finding", finding.String())
		}
		a.warnInside(f.fleet)
	case !said:
		a.log.Error("the newest revision is not applied", "commit", revision.Commit, "problem", why)
	}
	if trusted != nil {
		a.sayRights(names)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, name := range names {
		if a.workers[name] == nil {
			a.workers[name] = newWorker(a, name)
		}
	}
}

// warnInside says, once as long as it is so, that the state is kept inside of what it is the memory of.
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

// sayRights says, once as long as it is so, who may sign what on which cluster.
func (a *Agent) sayRights(clusters []string) {
	if a.config.Signers == nil {
		return // greet has said it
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

// reached notes the revision that a cluster is on. The newest is the last good one once every cluster is on it.
func (a *Agent) reached(cluster, commit string) {
	a.mu.Lock()
	a.on[cluster] = commit
	good := a.newest != nil && a.marked != a.newest.Commit
	for name := range a.workers {
		if good = good && a.on[name] == a.newest.Commit; !good {
			break
		}
	}
	if good {
		a.marked = a.newest.Commit
	}
	a.mu.Unlock()
	if !good {
		return
	}
	if err := a.source.MarkGood(commit); err != nil {
		a.log.Error("cannot save the last good revision in the cache directory", "error", a.scrubber.Text(err.Error()))
	}
}
