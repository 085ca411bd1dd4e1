package ops

import (
	"fmt"
	"time"

	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

const (
	// MaxRefused limits the refusals stored in the state. Further ones are only counted.
	MaxRefused = 100
	// MaxNew limits verdicts per pass. Each is an audit event, and few of those may be queued.
	MaxNew = 20
	// MaxVerified limits signature checks per pass. Each takes milliseconds, and a flood of files
	// must not stall reconciliation.
	MaxVerified = 300
	// MaxSkew is the allowed difference between the local clock and the state backend's.
	MaxSkew = 5 * time.Minute
)

// Refusal reasons in addition to those of package operation.
const (
	RefusedNoSigners         operation.Reason = "NoSigners"
	RefusedSignersUnread     operation.Reason = "SignersUnreadable"
	RefusedSignersChanged    operation.Reason = "SignersChanged"
	RefusedNotYet            operation.Reason = "NotYet"
	refusedAlreadyRan        operation.Reason = "AlreadyRan"
	refusedCannotBegin       operation.Reason = "CannotBegin"
	refusedTargetUnknown     operation.Reason = "TargetUnknown"
	refusedTargetDiffers     operation.Reason = "TargetDiffers"
	refusedTargetNotApproved operation.Reason = "TargetNotApproved"
	RefusedTargetNotManaged  operation.Reason = "TargetNotManaged"
	refusedOperationUnknown  operation.Reason = "OperationUnknown"
	refusedNotPaused         operation.Reason = "NotPaused"
	refusedNothingToDo       operation.Reason = "NothingToDo"
	refusedOtherPause        operation.Reason = "OtherPause"
	refusedIsRunning         operation.Reason = "IsRunning"
	refusedIsOver            operation.Reason = "IsOver"
)

// OperationTime returns the current time, but never earlier than the latest time in the state.
func OperationTime(d *steps.Decision) time.Time { return core.Stamp(d.In.State.Time(d.In.Now)) }

// ClockSkew returns why the local clock cannot be trusted, or diag.None.
func ClockSkew(d *steps.Decision) diag.Message {
	if d.In.Operations == nil {
		return diag.None
	}
	if behind := d.In.State.Latest.Sub(d.In.Now); behind > core.MaxClockLag {
		// Use whole hours, because each change to the message causes a state write.
		return diag.Newf("the state was last written at %s, and the local clock is more than %dh behind that",
			d.In.State.Latest.UTC().Format(time.RFC3339), int(behind/time.Hour)).With(
			remedy.Do("correct the clock"),
			remedy.Run("ichor state accept %s", d.In.Cluster.Name()).When("if the previous writer's clock was ahead"),
		)
	}
	if d.In.Operations.Skew.Abs() <= MaxSkew {
		return diag.None
	}
	way := "ahead of"
	if d.In.Operations.Skew < 0 {
		way = "behind"
	}
	return diag.Newf("the local clock is about %s %s the state backend's clock, and operations allow at most %s",
		d.In.Operations.Skew.Abs().Round(time.Minute), way, MaxSkew).With(remedy.Do("correct the clock"))
}

// SpecOf parses an accepted operation from the bytes in the state.
func SpecOf(op *clusterstate.OperationState) (schema.OperationSpec, *operation.Refusal) {
	read, refusal := operation.Read(op.Name+".yaml", []byte(op.Data))
	if refusal != nil {
		return schema.OperationSpec{}, refusal
	}
	return read.Spec, nil
}

// verify checks the stored bytes and signature, which may have changed since admission. It runs at
// each start, resume and takeover. The signer must have been authorized at the given time.
func verify(d *steps.Decision, op *clusterstate.OperationState, at time.Time) (schema.OperationSpec, *operation.Refusal) {
	ops := d.In.Operations
	spec, refusal := SpecOf(op)
	if refusal != nil {
		return spec, refusal
	}
	if digest := operation.Digest([]byte(op.Data)); digest != op.Digest {
		return spec, &operation.Refusal{Reason: operation.BytesChanged,
			Message: fmt.Sprintf("the operation in the state (digest %.12s) was modified after it was accepted (digest %.12s); create a new operation",
				digest, op.Digest)}
	}
	if refusal := operation.CheckCluster(spec.ClusterRef, map[string]string{d.In.Cluster.Name(): d.In.Cluster.Object.Spec.ID}); refusal != nil {
		return spec, refusal
	}
	override := spec.NeedsOverride()
	if named := NamedOperation(d.Next, spec); named != nil {
		override = override || named.Override
	}
	signer, refusal := ops.Signers.Verify([]byte(op.Data), []byte(op.Signature), at, operation.Namespaces(spec, override)...)
	if refusal == nil {
		op.Signer, op.Override = signer.String(), override
		op.Kind, op.Target, op.Action = string(spec.Kind), spec.TargetName(), ""
		if spec.Node != nil {
			op.Action = spec.Node.Action
		}
	}
	return spec, refusal
}

// MarkAuthorized records that the signer is authorized now, as verified by this writer.
func MarkAuthorized(d *steps.Decision, op *clusterstate.OperationState) {
	op.JudgedAt = OperationTime(d)
	markVerified(d, op)
}

// markVerified notes that this writer verified an operation's signature.
func markVerified(d *steps.Decision, op *clusterstate.OperationState) {
	op.JudgedEpoch = d.Next.Writer.Epoch
	d.Plan.Judged = append(d.Plan.Judged, op.Digest)
}
