package reconcile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"time"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/intake"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/reconcile/revisions"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
)

// inboxFull: what isn't read can't be told from what is gone.
const inboxFull = "the inbox has too many files, so only the newest are read; delete old ones"

// operationSource reads a cluster's operation files, and remembers this process's verdicts on them.
type operationSource struct {
	*scope
	writer *stateWriter

	commits *revisions.History
	// These are from the agent's Config, and may be nil.
	bell        *inboxBell
	listInbox   func(ctx context.Context, cluster string) ([]statefile.InboxFile, bool, error)
	loadSigners func() (*operation.AllowedSigners, error)
	skew        func() time.Duration
	runExisting []string

	// inGit are the files of the newest revision, and inbox those delivered without Git.
	inGit operationFiles
	inbox inboxFiles
	// The other fields are those of [Operations].
	begun, taken map[string]string
	judged       map[string]bool
	unbegun      map[string]string
	refused      refusals
}

// noteStored remembers the verdicts of a stored plan.
func (src *operationSource) noteStored(plan core.Plan) {
	for _, digest := range plan.Judged {
		src.judged[digest] = true
	}
	maps.Copy(src.refused.by, plan.Refused)
}

// operationFiles are the operation files of one cluster at one commit.
type operationFiles struct {
	commit string
	files  []core.Submitted
}

// refusals are verdicts that stay as they are while the revisions and the signers do.
type refusals struct {
	commits string
	signers *operation.AllowedSigners
	by      map[string]*operation.Refusal
}

// under gives the verdicts of those revisions and signers, none at first.
func (r *refusals) under(commits string, signers *operation.AllowedSigners) map[string]*operation.Refusal {
	if r.by == nil || r.commits != commits || r.signers != signers {
		*r = refusals{commits: commits, signers: signers, by: map[string]*operation.Refusal{}}
	}
	return r.by
}

// inboxFiles are those of the inbox, as they were read last.
type inboxFiles struct {
	at time.Time
	// rings is what the bell had said by then.
	rings   uint64
	files   []core.Submitted
	problem string
	// more: it holds more files than are read.
	more bool
	// away: the store couldn't be reached when it was read last.
	away bool
}

// gather gathers what this pass knows of operations.
func (src *operationSource) gather(ctx context.Context, desired core.Cluster, state *clusterstate.State, head *gitsource.Revision, gitProblem string) *core.Operations {
	known := &core.Operations{Commit: head.Commit, Stale: gitProblem, Nonce: objectstore.NewNonce(), Gone: map[string]bool{}, RunExisting: map[string]bool{},
		Begun: src.begun, Taken: src.taken, Judged: src.judged, Unbegun: src.unbegun, WithoutAgent: src.mode.runner == statefile.RunnerApply}
	for _, name := range src.runExisting {
		known.RunExisting[name] = true
	}
	if src.skew != nil {
		known.Skew = src.skew()
	}
	src.signers(known)
	known.Refused = src.refused.under(head.Commit+" "+desired.Commit, known.Signers)
	f := src.commits.Load(head)
	if src.inGit.commit != head.Commit {
		src.inGit = operationFiles{commit: head.Commit, files: intake.FilesInGit(f.Fleet, f.Problems, src.name, desired.Object.Spec.ID)}
	}
	src.readInbox(ctx, state, gitProblem)
	// A request that arrives during a confirmed run waits for the next plan, unless it stops work.
	known.Files = intake.Select(slices.Concat(src.inGit.files, src.inbox.files), state, src.contract.Considered)
	if src.inbox.problem != "" {
		known.Stale = cmp.Or(known.Stale, src.inbox.problem)
	} else if src.inbox.more {
		known.Stale = cmp.Or(known.Stale, inboxFull)
	}
	for _, op := range state.Operations {
		if op.Phase != clusterstate.OperationPending {
			continue
		}
		// Nobody has withdrawn a forgotten operation whose file is no longer read. It ends as expired.
		if operation.Forgotten(op.ExpiresAt, src.clock.Now()) {
			continue
		}
		if op.Source == core.SourceInbox {
			known.Gone[core.FileLocation(op.Source, op.File)] = src.inbox.problem == "" && !src.inbox.more && !slices.ContainsFunc(src.inbox.files, func(s core.Submitted) bool { return core.FileName(s) == op.File })
		} else if _, err := fs.Stat(head.Tree, op.File); errors.Is(err, fs.ErrNotExist) {
			// A name that acts on terminals stands cleaned in the state.
			known.Gone[core.FileLocation(op.Source, op.File)] = !slices.ContainsFunc(src.inGit.files, func(s core.Submitted) bool { return core.FileName(s) == op.File })
		}
	}
	return known
}

// queued returns the signed files that were read last and that the state lacks, as during a clock skew.
func (src *operationSource) queued(state *clusterstate.State) (queued []status.QueuedOperation) {
	// A foreground run reports only the operations of its plan. Unlisted refusals would look as if they waited.
	if state == nil || src.mode.runner == statefile.RunnerApply || state.RefusedMore > 0 {
		return nil
	}
	now := src.clock.Now()
	for _, f := range slices.Concat(src.inGit.files, src.inbox.files) {
		if len(f.Signature) == 0 || !now.Before(f.ExpiresAt) || core.OperationOf(state, f.Digest) != nil {
			continue
		}
		if op, refusal := operation.Read(f.File, f.Data); refusal == nil {
			queued = append(queued, status.QueuedOperation{TalosOperation: op, From: f.Source})
		}
	}
	return queued
}

// signers reads who may sign, anew each time, so that a corrected file is used without a restart.
func (src *operationSource) signers(ops *core.Operations) {
	if src.loadSigners == nil {
		ops.Problem = "this agent runs no operations, because no signers are configured; start it with --allowed-signers FILE"
		return
	}
	signers, err := src.loadSigners()
	if err != nil {
		ops.Unread, ops.Problem = true, "cannot load operation signers: "+src.scrubber.Text(err.Error())
		return
	}
	ops.Signers = signers
}

// inboxDue says whether the inbox is to be listed in this pass: when somebody rang, in each pass while one of its operations waits for its
// start, often while Git can't be read, since that is what the inbox is for, and else now and then: files may be put there by hand.
func (src *operationSource) inboxDue(ctx context.Context, state *clusterstate.State, gitProblem string) bool {
	rang, interval := false, src.timing.Inbox
	if src.bell != nil {
		rings, err := src.bell.rings(ctx)
		rang = rings != src.inbox.rings
		src.inbox.rings = rings
		if err == nil && gitProblem == "" && src.inbox.problem == "" {
			interval = src.timing.InboxList
		}
	}
	waiting := slices.ContainsFunc(state.Operations, func(op *clusterstate.OperationState) bool {
		return op.Phase == clusterstate.OperationPending && op.Source == core.SourceInbox
	})
	age := src.clock.Since(src.inbox.at)
	return rang || waiting || src.inbox.at.IsZero() || age < 0 || age >= interval
}

// readInbox reads the inbox when it is due. A store that went away since this pass read the state is not said twice: the next pass says it
// of the state, or reads the inbox again.
func (src *operationSource) readInbox(ctx context.Context, state *clusterstate.State, gitProblem string) {
	read := src.listInbox
	if read == nil {
		return
	}
	if !src.inboxDue(ctx, state, gitProblem) {
		return
	}
	src.inbox.at, src.inbox.problem = src.clock.Now(), ""
	files, more, err := read(ctx, src.name)
	if err != nil {
		src.inbox.problem = src.scrubber.Text(err.Error())
	}
	before := src.inbox.away
	if src.inbox.away = errors.Is(err, objectstore.ErrUnavailable); src.inbox.away && !before {
		src.inbox.at = time.Time{}
		return
	}
	src.logOnce("inbox", src.inbox.problem, func() {
		if src.inbox.problem != "" {
			src.log.Warn("cannot read the inbox", "problem", src.inbox.problem)
		}
	})
	if err != nil {
		return
	}
	src.logOnce("inbox full", fmt.Sprint(more), func() {
		if more {
			src.log.Warn(inboxFull, "read", len(files))
		}
	})
	src.inbox.files, src.inbox.more = nil, more
	for _, file := range files {
		if file.Problem != "" {
			src.logOnce("inbox "+file.Key, file.Problem, func() { src.log.Warn("skipping an inbox file", "file", file.Key, "problem", file.Problem) })
			continue
		}
		src.inbox.files = append(src.inbox.files, intake.FileInInbox(file))
	}
}

// begin makes the audit/once objects of operations that are about to begin. What came of it is decided on in the next pass.
func (src *operationSource) begin(ctx context.Context, plan core.Plan) (settled bool, err error) {
	for _, b := range plan.Begin {
		err := src.writer.beginOperation(ctx, b)
		var before *statefile.AlreadyBegunError
		switch {
		case err == nil:
			src.begun[b.Digest] = b.Nonce
			src.log.Info("starting operation", "operation", b.Name, "digest", core.Short(b.Digest))
		case errors.As(err, &before):
			src.taken[b.Digest] = before.Error()
		case errors.Is(err, statefile.ErrOtherWriter), errors.Is(err, statefile.ErrNotWriter):
			return false, src.writer.fenced(err)
		case errors.Is(err, objectstore.ErrPermission), errors.Is(err, statefile.ErrNewerSchema):
			src.unbegun[core.StartKey(b.Digest, b.Pause)] = src.scrubber.Text(fmt.Sprintf("cannot start operation %s: %v", b.Name, err))
		default:
			return false, trouble("StateUnavailable", "cannot start operation %s: %w", b.Name, err)
		}
		settled = true
	}
	return settled, nil
}
