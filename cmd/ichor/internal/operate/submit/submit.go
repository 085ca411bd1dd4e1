package submit

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/worktree"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/file/wholefile"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/statefile"
)

// Destination is where a signed operation is delivered.
type Destination int

const (
	// Git pushes a commit and leaves the checkout unchanged.
	Git Destination = iota
	// Inbox writes to the state backend, for when Git is unavailable.
	Inbox
	// Checkout writes files for the user to commit.
	Checkout
	// Local commits in the checkout, and pushes nothing.
	Local
)

// Signature is the user's approval of a proposal.
type Signature struct {
	// Document is the SSH signature of the draft.
	Document []byte
	// SignCommit, if set, signs the commit that adds the operation.
	SignCommit func(object []byte) ([]byte, error)
	// By names the signer, if [Proposal.Sign] verified the signature.
	By string
}

// Receipt describes a delivered operation.
type Receipt struct {
	// Path is the operation's path in the repository, its inbox key, or its local file name.
	Path string
	// Commit is the pushed commit. It is empty if the branch already had the same files.
	Commit string
	// NotifyErr is set if the operation is in the inbox but the agent could not be notified.
	NotifyErr error
}

// PushError means that a commit did not reach a branch. Its text is Git's own.
type PushError struct {
	Branch string
	Err    error
}

func (e *PushError) Error() string { return e.Err.Error() }
func (e *PushError) Unwrap() error { return e.Err }

// Submit delivers a signed proposal to the destination that it was prepared for. It refuses a
// blocked proposal and never replaces another operation. The agent verifies the signature.
func Submit(ctx context.Context, p *Proposal, signature Signature) (Receipt, error) {
	if err := p.Blocked(); err != nil {
		return Receipt{}, err
	}
	if len(signature.Document) == 0 {
		return Receipt{}, errors.New("the operation is not signed")
	}
	receipt, err := p.deliver(ctx, signature)
	if err == nil && p.copyToInbox && p.destination != Inbox {
		_, err = p.putInbox(ctx, signature.Document)
	}
	return receipt, err
}

func (p *Proposal) deliver(ctx context.Context, signature Signature) (Receipt, error) {
	switch p.destination {
	case Git:
		return p.push(ctx, signature)
	case Inbox:
		return p.putInbox(ctx, signature.Document)
	case Checkout:
		return p.writeFiles(signature.Document)
	case Local:
		return p.commit(ctx, signature.Document)
	}
	return Receipt{}, fmt.Errorf("unknown destination %d", p.destination)
}

func (p *Proposal) push(ctx context.Context, signature Signature) (Receipt, error) {
	if p.workspace.remote == nil {
		return Receipt{}, fmt.Errorf("cannot push: %w", p.workspace.remoteErr)
	}
	op := p.Draft.Operation
	message := fmt.Sprintf("Operation %s\n\nIt %s.\n", op.Metadata.Name, op.Spec.Summary())
	if op.Spec.Reason != "" {
		message += "\n" + op.Spec.Reason + "\n"
	}
	added, err := p.workspace.remote.Add(ctx, p.Branch, p.workspace.Watched, gitsource.Addition{
		Message: message + p.forgottenNote(),
		Files:   map[string][]byte{p.Draft.Path: p.Draft.Data, p.Draft.Path + operation.SignatureSuffix: signature.Document},
		Deletes: p.forgottenFiles(),
		Sign:    signature.SignCommit,
	})
	switch {
	case errors.Is(err, gitsource.ErrTaken):
		return Receipt{}, failure.Refuse(fmt.Errorf("nothing was pushed: %w", err), "rerun the command to generate a new name")
	case err != nil:
		return Receipt{}, failure.New(&PushError{p.Branch, err}, "retry, use --branch to push to another branch, or use --via-state to bypass Git; "+
			"for a protected branch, 'ichor config set via-state true' saves that")
	}
	return Receipt{Path: p.Draft.Path, Commit: added.Commit}, nil
}

func (p *Proposal) putInbox(ctx context.Context, signature []byte) (Receipt, error) {
	cluster, name := p.Draft.Target.Cluster.Name(), p.Draft.Operation.Metadata.Name
	receipt := Receipt{Path: statefile.InboxKey(cluster, name)}
	err := statefile.PutInbox(ctx, p.store, cluster, name, p.Draft.Data, signature)
	switch {
	case errors.Is(err, statefile.ErrInInbox):
		return Receipt{}, failure.Refuse(fmt.Errorf("the inbox of %s already contains a different operation named "+
			"%s; nothing was replaced", cluster, name), "rerun the command to generate a new name")
	case errors.Is(err, statefile.ErrNotRung):
		receipt.NotifyErr = p.scrubber.Error(err)
	case err != nil:
		return Receipt{}, failure.New(p.scrubber.Error(err), "")
	}
	return receipt, nil
}

// writeFiles writes both the operation and its signature, or neither.
func (p *Proposal) writeFiles(signature []byte) (Receipt, error) {
	file := filepath.Join(p.workspace.checkout.Dir, filepath.FromSlash(p.Draft.Path))
	failed := func(err error) (Receipt, error) {
		return Receipt{}, failure.New(fmt.Errorf("writing %s: %w; nothing was written", file, err), "")
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return failed(err)
	}
	if err := wholefile.Save(file+operation.SignatureSuffix, signature, 0o644, false); err != nil {
		return failed(err)
	}
	if err := wholefile.Save(file, p.Draft.Data, 0o644, false); err != nil {
		_ = os.Remove(file + operation.SignatureSuffix)
		return failed(err)
	}
	return Receipt{Path: file}, nil
}

// commit leaves no file behind if Git fails, as it does after Ctrl-C at a passphrase prompt. The
// user's next commit would otherwise queue the operation.
func (p *Proposal) commit(ctx context.Context, signature []byte) (Receipt, error) {
	receipt, err := p.writeFiles(signature)
	if err != nil {
		return receipt, err
	}
	tree := worktree.Tree{Dir: p.workspace.Dir()}
	files := []string{p.Draft.Path, p.Draft.Path + operation.SignatureSuffix}
	message := "Add operation " + p.Draft.Operation.Metadata.Name + "\n"
	// If the user has edited one of the old files, all of them stay until a later operation.
	deleted := slices.Sorted(maps.Keys(p.forgottenFiles()))
	if len(deleted) > 0 && tree.Remove(context.WithoutCancel(ctx), deleted) == nil {
		message += p.forgottenNote()
	} else {
		deleted = nil
	}
	err = tree.Commit(ctx, message, files, deleted...)
	ctx = context.WithoutCancel(ctx)
	if err == nil || tree.Committed(ctx, p.Draft.Path) {
		return receipt, nil
	}
	if len(deleted) > 0 {
		err = errors.Join(err, tree.Restore(ctx, deleted))
	}
	if left := tree.DiscardNew(ctx, files); left != nil {
		return Receipt{}, failure.New(fmt.Errorf("%w; %w", err, left), "delete and unstage "+p.Draft.Path+" and its signature")
	}
	return Receipt{}, failure.New(fmt.Errorf("nothing is queued: %w", err), "fix the error and run the command again, or add --via-state")
}
