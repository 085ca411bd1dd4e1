package reconcile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/ops"
	"ichor.maesh.dev/statefile"
)

// inboxFull: what isn't read can't be told from what is gone.
const inboxFull = "the inbox has too many files, so only the newest are read; delete old ones"

// operationFiles are the operation files of one cluster at one commit.
type operationFiles struct {
	commit string
	files  []Submitted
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
	files   []Submitted
	problem string
	// more: it holds more files than are read.
	more bool
	// away: the store couldn't be reached when it was read last.
	away bool
}

// operations gathers what this pass knows of operations.
func (w *worker) operations(ctx context.Context, desired Cluster, state *statefile.State, head *gitsource.Revision, gitProblem string) *Operations {
	if w.pin != nil {
		head = w.pin.operations
	}
	config := w.agent.config
	known := &Operations{Commit: head.Commit, Stale: gitProblem, Nonce: statefile.NewNonce(), Gone: map[string]bool{}, RunExisting: map[string]bool{},
		Begun: w.begun, Taken: w.taken, Judged: w.judged, Unbegun: w.unbegun, WithoutAgent: w.agent.runner == statefile.RunnerApply}
	for _, name := range config.RunExisting {
		known.RunExisting[name] = true
	}
	if config.Skew != nil {
		known.Skew = config.Skew()
	}
	w.signers(known)
	known.Refused = w.refused.under(head.Commit+" "+desired.Commit, known.Signers)
	f := w.agent.history.Load(head)
	if w.opFiles.commit != head.Commit {
		w.opFiles = operationFiles{commit: head.Commit, files: ops.FilesInGit(f.Fleet, f.Problems, w.name, desired.Object.Spec.ID)}
	}
	w.readInbox(ctx, state, gitProblem)
	// A request that arrives during a confirmed run waits for the next plan, unless it stops work.
	known.Files = ops.Select(slices.Concat(w.opFiles.files, w.inbox.files), state, w.contract.Considered)
	if w.inbox.problem != "" {
		known.Stale = cmp.Or(known.Stale, w.inbox.problem)
	} else if w.inbox.more {
		known.Stale = cmp.Or(known.Stale, inboxFull)
	}
	for _, op := range state.Operations {
		if op.Phase != statefile.OperationPending {
			continue
		}
		if op.Source == core.SourceInbox {
			known.Gone[core.FileLocation(op.Source, op.File)] = w.inbox.problem == "" && !w.inbox.more && !slices.ContainsFunc(w.inbox.files, func(s Submitted) bool { return core.FileName(s) == op.File })
		} else if _, err := fs.Stat(head.Tree, op.File); errors.Is(err, fs.ErrNotExist) {
			// A name that acts on terminals stands cleaned in the state.
			known.Gone[core.FileLocation(op.Source, op.File)] = !slices.ContainsFunc(w.opFiles.files, func(s Submitted) bool { return core.FileName(s) == op.File })
		}
	}
	return known
}

// signers reads who may sign, anew each time, so that a corrected file is used without a restart.
func (w *worker) signers(ops *Operations) {
	if w.agent.config.Signers == nil {
		ops.Problem = "this agent runs no operations, because no signers are configured; start it with --allowed-signers FILE"
		return
	}
	signers, err := w.agent.config.Signers()
	if err != nil {
		ops.Unread, ops.Problem = true, "cannot load operation signers: "+w.agent.scrubber.Text(err.Error())
		return
	}
	ops.Signers = signers
}

// inboxDue says whether the inbox is to be listed in this pass: when somebody rang, in each pass while one of its operations waits for its
// start, often while Git can't be read, since that is what the inbox is for, and else now and then: files may be put there by hand.
func (w *worker) inboxDue(ctx context.Context, state *statefile.State, gitProblem string) bool {
	rang, interval := false, w.agent.timing.Inbox
	if w.agent.config.Bell != nil {
		rings, err := w.agent.rings(ctx)
		rang = rings != w.inbox.rings
		w.inbox.rings = rings
		if err == nil && gitProblem == "" && w.inbox.problem == "" {
			interval = w.agent.timing.InboxList
		}
	}
	waiting := slices.ContainsFunc(state.Operations, func(op *statefile.OperationState) bool {
		return op.Phase == statefile.OperationPending && op.Source == core.SourceInbox
	})
	age := w.agent.clock.Since(w.inbox.at)
	return rang || waiting || w.inbox.at.IsZero() || age < 0 || age >= interval
}

// rings asks the bell, now and then and once for all clusters.
func (a *Agent) rings(ctx context.Context) (uint64, error) {
	a.bell.Lock()
	defer a.bell.Unlock()
	if age := a.clock.Since(a.bell.at); a.bell.at.IsZero() || age < 0 || age >= a.timing.Inbox {
		rings, err := a.config.Bell(ctx)
		if ctx.Err() != nil {
			return a.bell.rings, ctx.Err()
		}
		a.bell.at, a.bell.err = a.clock.Now(), err
		if err == nil {
			a.bell.rings = rings
		}
	}
	return a.bell.rings, a.bell.err
}

// readInbox reads the inbox when it is due. A store that went away since this pass read the state is not said twice: the next pass says it
// of the state, or reads the inbox again.
func (w *worker) readInbox(ctx context.Context, state *statefile.State, gitProblem string) {
	read := w.agent.config.Inbox
	if read == nil {
		return
	}
	if !w.inboxDue(ctx, state, gitProblem) {
		return
	}
	w.inbox.at, w.inbox.problem = w.agent.clock.Now(), ""
	files, more, err := read(ctx, w.name)
	if err != nil {
		w.inbox.problem = w.agent.scrubber.Text(err.Error())
	}
	before := w.inbox.away
	if w.inbox.away = errors.Is(err, statefile.ErrUnavailable); w.inbox.away && !before {
		w.inbox.at = time.Time{}
		return
	}
	w.logOnce("inbox", w.inbox.problem, func() {
		if w.inbox.problem != "" {
			w.log.Warn("cannot read the inbox", "problem", w.inbox.problem)
		}
	})
	if err != nil {
		return
	}
	w.logOnce("inbox full", fmt.Sprint(more), func() {
		if more {
			w.log.Warn(inboxFull, "read", len(files))
		}
	})
	w.inbox.files, w.inbox.more = nil, more
	for _, file := range files {
		if file.Problem != "" {
			w.logOnce("inbox "+file.Key, file.Problem, func() { w.log.Warn("skipping an inbox file", "file", file.Key, "problem", file.Problem) })
			continue
		}
		w.inbox.files = append(w.inbox.files, ops.FileInInbox(file))
	}
}

// beginOperations makes the audit/once objects of operations that are about to begin. What came of it is decided on in the next pass.
func (w *worker) beginOperations(ctx context.Context, plan Plan) (settled bool, err error) {
	for _, b := range plan.Begin {
		err := w.state.Begin(ctx, b.Name, b.Digest, b.Nonce)
		var before *statefile.AlreadyBegunError
		switch {
		case err == nil:
			w.begun[b.Digest] = b.Nonce
			w.log.Info("starting operation", "operation", b.Name, "digest", core.Short(b.Digest))
		case errors.As(err, &before):
			w.taken[b.Digest] = before.Error()
		case errors.Is(err, statefile.ErrOtherWriter), errors.Is(err, statefile.ErrNotWriter):
			return false, w.fenced(err)
		case errors.Is(err, statefile.ErrPermission), errors.Is(err, statefile.ErrNewerSchema):
			w.unbegun[core.StartKey(b.Digest, b.Pause)] = w.agent.scrubber.Text(fmt.Sprintf("cannot start operation %s: %v", b.Name, err))
		default:
			return false, trouble("StateUnavailable", "cannot start operation %s: %w", b.Name, err)
		}
		settled = true
	}
	return settled, nil
}
