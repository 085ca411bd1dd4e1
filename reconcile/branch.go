package reconcile

import (
	"cmp"
	"sync"
	"sync/atomic"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/reconcile/internal/journal"
	"ichor.maesh.dev/schema/teamfile"
	"ichor.maesh.dev/statefile/clusterstate"
)

// publishedCommits is how many commits of the branch a status reader can put in order.
const publishedCommits = 50

// watchedBranch is what the last poll has found. The agent writes it, and workers read it. It is safe for concurrent use.
type watchedBranch struct {
	// described has the newest revision and its ancestors.
	described atomic.Pointer[clusterstate.Branch]

	mu      sync.Mutex
	newest  *gitsource.Revision
	problem string
	// rewound is set while problem is a force-push.
	rewound *gitsource.RewoundError
}

// head returns the newest revision, which may be nil, and why it may be outdated.
func (b *watchedBranch) head() (*gitsource.Revision, string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.newest, b.problem
}

// forcePush returns what the latest poll found about a rewritten branch, or nil.
func (b *watchedBranch) forcePush() *gitsource.RewoundError {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.rewound
}

// notePoll keeps the newest revision if revision is nil.
func (b *watchedBranch) notePoll(revision *gitsource.Revision, problem string, rewound *gitsource.RewoundError) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.newest = cmp.Or(revision, b.newest)
	b.problem = problem
	b.rewound = rewound
}

// describeBranch publishes the newest commits, so that status readers need no access to Git.
func (a *Agent) describeBranch(head *gitsource.Revision) {
	if head == nil {
		return
	}
	branch := &clusterstate.Branch{Checkout: a.config.WatchesCheckout, Protected: teamfile.ProtectsBranch(head.Tree)}
	if named, is := a.source.(interface{ Branch() string }); is {
		branch.Name = named.Branch()
	}
	known := a.branch.described.Load()
	for at := head; len(branch.Commits) < publishedCommits; {
		if known != nil && known.Commits[0].Hash == at.Commit {
			branch.Commits = append(branch.Commits, known.Commits[:min(len(known.Commits), publishedCommits-len(branch.Commits))]...)
			break
		}
		branch.Commits = append(branch.Commits, journal.DescribeCommit(at, a.scrubber))
		if len(at.Parents) == 0 {
			break
		}
		var err error
		if at, err = a.source.At(at.Parents[0]); err != nil {
			break // The clone may be shallow.
		}
	}
	a.branch.described.Store(branch)
}
