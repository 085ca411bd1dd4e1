package submit

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"golang.org/x/crypto/ssh"

	"ichor.maesh.dev/cmd/ichor/internal/author/approval"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/worktree"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/file/boundedfile"
	"ichor.maesh.dev/internal/file/wholefile"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/validate"
)

// ApprovalRequest asks to approve one machine with a commit on the server.
type ApprovalRequest struct {
	Cluster, Machine string
	Decision         schema.ApprovalDecision
	// Again permits the approval of a machine that Git has approved, as after its removal.
	Again bool
	// Branch replaces the watched branch.
	Branch string
	// Identities decrypt the patches, which may select the install disk.
	Identities approval.Identities
	// Observe contacts an address without credentials.
	Observe func(address string) talos.Observation
}

// Approval is the edit that approves a machine. It is valid while its workspace is open.
type Approval struct {
	Candidate approval.Candidate
	Edit      approval.Edit
	Branch    string

	workspace *Workspace
}

// PrepareApproval inspects a machine and computes the edit. It changes nothing. The workspace must
// have been opened with Push.
func PrepareApproval(w *Workspace, rules *validate.Engine, request ApprovalRequest) (*Approval, error) {
	machines, err := approval.Select(w.Fleet, request.Cluster, []string{request.Machine})
	if err != nil {
		return nil, err
	}
	if machines[0].Spec.Approved && !request.Again {
		return nil, failure.Refuse(fmt.Errorf("%s is already approved", request.Machine), "")
	}
	candidate, err := approval.Inspect(w.Fleet, machines[0], approval.Locate(machines[0], request.Observe), request.Identities)
	if err != nil {
		return nil, err
	}
	edits, err := approval.Plan(w.Fleet, rules, []approval.Candidate{candidate}, request.Decision)
	if err != nil {
		return nil, err
	}
	return &Approval{Candidate: candidate, Edit: edits[0], Branch: cmp.Or(request.Branch, w.Watched), workspace: w}, nil
}

// Push signs and pushes the commit, unless the machine's file has changed on the branch.
func (a *Approval) Push(ctx context.Context, key ssh.Signer) (Receipt, error) {
	added, err := a.workspace.remote.Add(ctx, a.Branch, a.workspace.Watched, gitsource.Addition{
		Message:  "Approve " + a.Candidate.Machine.Metadata.Name + "\n",
		Files:    map[string][]byte{a.Edit.File: a.Edit.After},
		Replaces: map[string][]byte{a.Edit.File: a.Edit.Before},
		Sign:     commitSigner(key),
	})
	switch {
	case errors.Is(err, gitsource.ErrTaken):
		return Receipt{}, failure.Refuse(fmt.Errorf("%s has changed on branch %s; nothing was pushed", a.Edit.File, a.Branch), "")
	case err != nil:
		return Receipt{}, failure.New(&PushError{a.Branch, err}, "if the branch is protected, use --branch")
	}
	return Receipt{Path: a.Edit.File, Commit: added.Commit}, nil
}

// Commit makes the edit in the checkout and commits it. The workspace must have been opened with Local.
func (a *Approval) Commit(ctx context.Context) error {
	file := filepath.Join(a.workspace.Dir(), filepath.FromSlash(a.Edit.File))
	if current, err := boundedfile.Read(file); err != nil || !bytes.Equal(current, a.Edit.Before) {
		return failure.Refuse(fmt.Errorf("%s has uncommitted changes; nothing was committed", a.Edit.File), "commit or stash them")
	}
	if err := wholefile.Save(file, a.Edit.After, 0o644, true); err != nil {
		return failure.New(err, "")
	}
	if err := (worktree.Tree{Dir: a.workspace.Dir()}).Commit(ctx, "Approve "+a.Candidate.Machine.Metadata.Name, []string{a.Edit.File}); err != nil {
		return failure.New(err, "the file is edited; commit it")
	}
	return nil
}
