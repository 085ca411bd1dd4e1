package submit

import (
	"path"
	"slices"
	"time"

	"ichor.maesh.dev/internal/file/filecache"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/reconcile/runop"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/validate"
)

// reviewBatch is the fewest operations that a commit on a review branch deletes. Git takes a deleted and
// an added operation for a renamed file, so two open branches conflict if both delete the same one.
const reviewBatch = 100

// forgotten returns the operations that leave Git with the commit of a draft. Every command reads
// every operation in Git, so they must not accumulate.
func (p *preparer) forgotten(draft *runop.Draft) ([]*schema.TalosOperation, error) {
	if p.request.Destination != Git && p.request.Destination != Local {
		return nil, nil
	}
	w := p.Workspace
	old := forgettable(w.newest.Operations, draft.Operation, w.operationsDir(), p.request.At, w.revision.Committed)
	if p.needsReview() && len(old) < reviewBatch {
		return nil, nil
	}
	if len(old) == 0 || len(w.newest.Policies) == 0 {
		return old, nil
	}
	// The built-in rules read only removals, but a policy can require any operation.
	engine, err := p.Rules()
	if err != nil {
		return nil, err
	}
	if errorsWithout(engine, w.newest, old) > errorsWithout(engine, w.newest, nil) {
		return nil, nil
	}
	return old, nil
}

// forgettable returns the operations in dir that nothing needs any more. Their expiry keeps them
// from running again, even if a revert restores their files.
func forgettable(all []*schema.TalosOperation, added *schema.TalosOperation, dir string, now, lastCommit time.Time) []*schema.TalosOperation {
	isOld := func(op *schema.TalosOperation) bool {
		// The last commit shows that time has passed, even if this computer's clock is wrong.
		expired := operation.Forgotten(op.Spec.ExpiresAt, now) && op.Spec.ExpiresAt.Before(lastCommit)
		// The rules count a machine as removed for as long as Git has its removal.
		return expired && !op.Spec.IsRemoval() && path.Dir(op.Source.File) == dir
	}
	staying := map[string]bool{}
	named := map[string]bool{}
	for _, op := range append(slices.Clone(all), added) {
		if !isOld(op) {
			target, _ := op.Spec.Controlled()
			staying[op.Metadata.Name] = true
			named[target] = true
		}
	}
	// A pause, resume or cancel gives meaning to the operation that it names, so neither leaves alone.
	return xslices.Filter(all, func(op *schema.TalosOperation) bool {
		target, _ := op.Spec.Controlled()
		return isOld(op) && !staying[target] && !named[op.Metadata.Name]
	})
}

// errorsWithout counts the errors of a change that deletes some operations.
func errorsWithout(engine *validate.Engine, fleet *schema.Fleet, deleted []*schema.TalosOperation) int {
	proposed := *fleet
	proposed.Operations = xslices.Filter(fleet.Operations, func(op *schema.TalosOperation) bool { return !slices.Contains(deleted, op) })
	return len(xslices.Filter(engine.Check(fleet, &proposed), func(f validate.Finding) bool { return f.Severity == validate.Error }))
}

// forgottenFiles returns the content IDs of the forgotten operations and their signatures, by path.
func (p *Proposal) forgottenFiles() map[string]string {
	files := map[string]string{}
	for _, op := range p.forgotten {
		for _, file := range []string{op.Source.File, op.Source.File + operation.SignatureSuffix} {
			if id := filecache.ID(p.workspace.revision.Tree, file); id != "" {
				files[file] = id
			}
		}
	}
	return files
}

// forgottenNote is the paragraph of a commit message that explains the deletions, or "".
func (p *Proposal) forgottenNote() string {
	if len(p.forgotten) == 0 {
		return ""
	}
	return "\nOperations that expired more than 30 days ago are deleted.\n"
}
