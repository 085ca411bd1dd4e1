package intake

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"sort"
	"strings"
	"time"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Admit accepts or refuses the operation files found in this pass.
func Admit(d *steps.Decision) {
	dropOperations(d)
	given := d.In.Operations
	if given == nil || d.Next.Origin == "" {
		return
	}
	if d.Next.OperationsFrom == "" {
		if d.Next.Origin == clusterstate.OriginLost && !skipExisting(d) {
			return
		}
		d.Next.OperationsFrom = given.Commit
	}
	if ops.ClockSkew(d) != diag.None {
		return // A wrong clock would permanently refuse valid operations.
	}
	trackUnlisted(d)
	skipNewFiles(d)
	admitFiles(d)
	skipUnstarted(d)
	endPending(d)
	ops.EndObsoleteShutdowns(d)
}

// dropOperations drops finished operations after their retention period.
func dropOperations(d *steps.Decision) {
	now := ops.OperationTime(d)
	present := map[string]bool{}
	if ops := d.In.Operations; ops != nil {
		for _, f := range ops.Files {
			present[f.Digest+path.Base(core.FileName(f))] = true
		}
	}
	d.Next.Operations = slices.DeleteFunc(d.Next.Operations, func(op *clusterstate.OperationState) bool {
		switch {
		case !op.Phase.Over() || op.Evacuation != nil && !op.Evacuation.Lifted:
			return false
		case !op.ExpiresAt.IsZero() && now.After(op.ExpiresAt):
		case d.In.Operations == nil, present[op.Digest+baseOf(op.File)]:
			return false // It would be verified and audited again.
		}
		return now.After(keptUntil(op))
	})
	makeRoom(d, present)
	if len(d.Next.Operations) == 0 {
		d.Next.Operations = nil
	}
}

// makeRoom drops refusals of deleted files at MaxRefused, so that they do not hide new ones.
func makeRoom(d *steps.Decision, present map[string]bool) {
	if d.In.Operations == nil || d.In.Operations.Stale != "" || refusedOperations(d) < ops.MaxRefused {
		return
	}
	d.Next.Operations = slices.DeleteFunc(d.Next.Operations, func(op *clusterstate.OperationState) bool {
		return neverAccepted(op) && !present[op.Digest+path.Base(op.File)]
	})
}

func neverAccepted(op *clusterstate.OperationState) bool {
	return op.Phase == clusterstate.OperationRefused && op.AcceptedAt.IsZero()
}

// refusedOperations counts the files refused at admission.
func refusedOperations(d *steps.Decision) int {
	return xslices.Count(d.Next.Operations, neverAccepted)
}

// keptUntil returns when a finished operation is dropped.
func keptUntil(op *clusterstate.OperationState) time.Time {
	if op.AcceptedAt.IsZero() {
		most, _ := operation.MaxLife(schema.OperationSpec{}, false) // Its expiresAt is untrusted.
		if latest := op.FirstSeen.Add(most); op.ExpiresAt.After(latest) {
			return latest.Add(operation.Retention)
		}
	}
	if op.ExpiresAt.IsZero() {
		return op.FirstSeen.Add(operation.Retention)
	}
	return op.ExpiresAt.Add(operation.Retention)
}

// longOver reports whether a file's retention period has already ended.
func longOver(f core.Submitted, now time.Time) bool {
	return !f.ExpiresAt.IsZero() && operation.Forgotten(f.ExpiresAt, now)
}

// recordFile adds a record for a new file.
func recordFile(d *steps.Decision, f core.Submitted) *clusterstate.OperationState {
	name := printable.Text(strings.TrimSuffix(fileBase(f), ".yaml"))
	op := &clusterstate.OperationState{Name: name[:min(len(name), 63)], Digest: f.Digest, Source: f.Source, File: core.FileName(f),
		FirstSeen: ops.OperationTime(d), ExpiresAt: stampOf(f.ExpiresAt)}
	if read, refusal := operation.Read(f.File, f.Data); refusal == nil {
		op.Kind, op.Target = string(read.Spec.Kind), read.Spec.TargetName()
		if read.Spec.Node != nil {
			op.Action = read.Spec.Node.Action
		}
		if read.Spec.EtcdRestore != nil {
			op.Snapshot = read.Spec.EtcdRestore.Snapshot.Name
		}
	}
	d.Next.Operations = append(d.Next.Operations, op)
	return op
}

func stampOf(t time.Time) time.Time {
	if t.IsZero() {
		return t
	}
	return core.Stamp(t)
}

// admitFiles checks new files and those whose refusal is correctable. Resume and cancel come
// last, after the operations they may name.
func admitFiles(d *steps.Decision) {
	now := ops.OperationTime(d)
	files := slices.Clone(d.In.Operations.Files)
	sort.SliceStable(files, func(i, j int) bool {
		if a, b := ops.IsControl(files[i].Kind), ops.IsControl(files[j].Kind); a != b {
			return b
		}
		return fileBase(files[i]) < fileBase(files[j])
	})
	refused, taken, more := refusedOperations(d), 0, 0
	for _, f := range files {
		op := recordOfFile(d.Next, f)
		switch {
		case op == nil && (longOver(f, now) || taken == ops.MaxNew):
			d.Plan.Busy = d.Plan.Busy || taken == ops.MaxNew
		case op == nil:
			admitted, override, refusal, judged := cachedVerdict(d, f)
			if !judged {
				continue
			}
			if refusal != nil && refused >= ops.MaxRefused {
				noteUnlisted(d, f, refusal)
				more++
				continue
			}
			taken++
			op = recordFile(d, f)
			if refusal != nil {
				refused++
			}
			settleFile(d, op, f, admitted, override, refusal)
		case taken == ops.MaxNew:
			d.Plan.Busy = true
		case neverAccepted(op) && slices.Contains(correctable, operation.Reason(op.Refusal)):
			admitted, override, refusal, judged := cachedVerdict(d, f)
			if !judged || refusal != nil && (string(refusal.Reason) == op.Refusal || refusal.Reason == operation.Expired) {
				continue
			}
			taken++
			settleFile(d, op, f, admitted, override, refusal)
		}
	}
	if taken == ops.MaxNew || d.Verifications == ops.MaxVerified { // Some files were not checked.
		more = max(more, d.Next.RefusedMore)
	}
	d.Next.RefusedMore = more
}

// cachedVerdict is checkFile with cached refusals. judged is false once MaxVerified is reached.
func cachedVerdict(d *steps.Decision, f core.Submitted) (admitted operation.Admitted, override bool, refusal *operation.Refusal, judged bool) {
	key := fileKey(f)
	if refusal := d.In.Operations.Refused[key]; refusal != nil {
		return operation.Admitted{}, false, refusal, true
	}
	if d.Verifications == ops.MaxVerified {
		d.Plan.Busy = true
		return operation.Admitted{}, false, nil, false
	}
	d.Verifications++
	admitted, override, refusal = checkFile(d, f)
	if refusal != nil && (refusal.Reason == operation.Malformed || slices.Contains(correctable, refusal.Reason) || slices.Contains(ops.SignerRefusals, refusal.Reason)) {
		if d.Plan.Refused == nil {
			d.Plan.Refused = map[string]*operation.Refusal{}
		}
		d.Plan.Refused[key] = refusal
	}
	return admitted, override, refusal, true
}

// checkFile validates a file and verifies its signature.
func checkFile(d *steps.Decision, f core.Submitted) (operation.Admitted, bool, *operation.Refusal) {
	given := d.In.Operations
	override := false
	read, refusal := operation.Read(f.File, f.Data)
	if refusal != nil {
		return operation.Admitted{}, false, refusal
	}
	if named := ops.NamedOperation(d.Next, read.Spec); named != nil {
		override = named.Override
	}
	// Even without signers, a missing signature gets its own refusal, which is correctable.
	known := operation.Known{Signers: cmp.Or(given.Signers, &operation.AllowedSigners{}),
		Clusters: map[string]string{d.In.Cluster.Name(): d.In.Cluster.Object.Spec.ID}, Now: ops.OperationTime(d)}
	for _, op := range d.Next.Operations {
		if !op.AcceptedAt.IsZero() {
			known.Accepted = append(known.Accepted, operation.Accepted{Over: op.Phase.Over(),
				Identity: operation.Identity{ClusterID: d.In.Cluster.Object.Spec.ID, Name: op.Name, Digest: op.Digest}})
		}
	}
	admitted, refusal := operation.Admit(operation.Submission{File: f.File, Data: f.Data, Signature: f.Signature, Override: override}, known)
	if given.Signers == nil && slices.Contains(ops.SignerRefusals, refusal.Reason) {
		refusal = &operation.Refusal{Reason: ops.RefusedNoSigners, Message: given.Problem}
		if given.Unread {
			refusal.Reason = ops.RefusedSignersUnread
		}
	}
	if refusal == nil {
		refusal = checkUnlisted(d, f)
	}
	if refusal == nil && !ops.Supported(read.Spec) {
		refusal = &operation.Refusal{Reason: ops.RefusedNotYet, Message: fmt.Sprintf("this version of Ichor does not support %s operations (not-yet)",
			ops.KindName(read.Spec))}
	}
	if refusal == nil && ops.IsControl(read.Spec.Kind) {
		refusal = ops.CheckControl(d, read.Spec)
	}
	return admitted, override, refusal
}

// settleFile records a file's acceptance or refusal.
func settleFile(d *steps.Decision, op *clusterstate.OperationState, f core.Submitted, admitted operation.Admitted, override bool, refusal *operation.Refusal) {
	now := ops.OperationTime(d)
	if refusal != nil {
		op.Phase = clusterstate.OperationRefused
		op.Refusal = string(refusal.Reason)
		why := ops.RefusalMessage(refusal.Reason, ops.WithRestoreAgain(op, refusal.Reason, diag.New(refusal.Message)))
		op.Message = why.Flatten(remedy.Renderer{Cluster: d.In.Cluster.Name()})
		op.FinishedAt = now
		return
	}
	spec := admitted.Operation.Spec
	op.Phase = clusterstate.OperationPending
	op.Refusal = ""
	op.Message = diag.New("accepted and queued")
	op.FinishedAt = time.Time{}
	op.Source, op.File = f.Source, core.FileName(f)
	op.Data, op.Signature = string(f.Data), string(f.Signature)
	op.Override = override || spec.NeedsOverride()
	op.Signer, op.ExpiresAt, op.AcceptedAt = admitted.Signer.String(), core.Stamp(spec.ExpiresAt), now
	ops.MarkAuthorized(d, op)
	d.Plan.Busy = true
}

// endPending ends pending operations that have expired, whose file was removed, or that observe mode forbids.
func endPending(d *steps.Decision) {
	now := ops.OperationTime(d)
	for _, op := range d.Next.Operations {
		switch {
		case op.Phase != clusterstate.OperationPending:
		case d.In.Operations.Gone[core.FileLocation(op.Source, op.File)]:
			ops.Finish(d, op, clusterstate.OperationCancelled, diag.Newf("its file %s was removed before it started", op.File))
		case d.In.Observes() && !ops.ChangesNothing(schema.OperationKind(op.Kind)):
			// The refusal is final, so that the end of the mode starts no forgotten request.
			ops.RefuseAccepted(d, op, refusedObserveMode, diag.New(ops.ObserveMode))
		case !now.Before(op.ExpiresAt):
			ops.RefuseAccepted(d, op, operation.Expired, diag.Newf("it expired at %s before it started (%s)",
				op.ExpiresAt.Format(time.RFC3339), cmp.Or(op.Message, diag.New("it was queued"))))
		}
	}
}

const refusedObserveMode operation.Reason = "ObserveMode"
