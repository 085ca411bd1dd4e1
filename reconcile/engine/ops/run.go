package ops

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/activity"
	"ichor.maesh.dev/reconcile/engine/converge"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// maxSteps limits an operation's step history in the state.
const maxSteps = 32

// Run advances started operations, then pending ones, oldest first. Any call due is in d.Signed.
func Run(d *steps.Decision) {
	runMatching(d, func(*clusterstate.OperationState) bool { return true })
}

func runMatching(d *steps.Decision, matches func(*clusterstate.OperationState) bool) {
	if d.In.Operations == nil || d.Next.Origin == "" {
		return
	}
	operations := xslices.Filter(d.Next.Operations, matches)
	for _, op := range operations {
		switch op.Phase {
		case clusterstate.OperationRunning, clusterstate.OperationShutDown:
			advance(d, op)
		case clusterstate.OperationPaused:
			completeLate(d, op)
		}
	}
	for _, op := range operations {
		if op.Phase == clusterstate.OperationPending {
			start(d, op)
		}
	}
	for _, op := range operations {
		if op.Phase == clusterstate.OperationPending || op.Phase == clusterstate.OperationRunning {
			d.Plan.Busy = true
		}
	}
}

// RunExclusive advances an operation during which no other reconciliation runs.
func RunExclusive(d *steps.Decision, op *clusterstate.OperationState) {
	procedureOf(op).exclusive(d, op)
}

// completeLate ends a paused operation whose result has appeared meanwhile, or can no longer appear.
func completeLate(d *steps.Decision, op *clusterstate.OperationState) {
	// A resume or cancel that is under way would be refused if its operation ended first.
	control := func(other *clusterstate.OperationState) bool {
		return !other.Phase.Over() && IsControl(schema.OperationKind(other.Kind))
	}
	if len(op.Sent) == 0 || procedureOf(op).late == nil || slices.ContainsFunc(d.Next.Operations, control) {
		return
	}
	spec, refusal := SpecOf(op)
	proc, _ := ProcedureFor(spec)
	if refusal != nil || CheckTarget(d, op, spec) != nil {
		return
	}
	if proc.obsolete != nil {
		if why := proc.obsolete(NewSituation(d, op, spec)); why != diag.None {
			Finish(d, op, clusterstate.OperationCancelled, why)
			return
		}
	}
	done := proc.late(NewSituation(d, op, spec))
	if done == diag.None || d.In.Operations.Signers == nil {
		return
	}
	if _, refusal := verify(d, op, op.JudgedAt); refusal == nil {
		Finish(d, op, clusterstate.OperationCompleted, done)
	}
}

// start begins an operation if its turn has come.
func start(d *steps.Decision, op *clusterstate.OperationState) {
	if why := cannotVerify(d); why != diag.None {
		op.Message = named(d.Next, op, why)
		return
	}
	spec, refusal := verifyToStart(d, op)
	if refusal == nil && IsControl(spec.Kind) {
		refusal = CheckControl(d, spec)
	}
	if refusal == nil && !Supported(spec) {
		refusal = &operation.Refusal{Reason: RefusedNotYet, Message: fmt.Sprintf("this version of Ichor does not support %s operations (not-yet)",
			KindName(spec))}
	}
	if refusal != nil {
		RefuseAccepted(d, op, refusal.Reason, diag.New(refusal.Message))
		return
	}
	if decline := procedureOf(op).decline; decline != nil {
		if why := decline(NewSituation(d, op, spec)); why != diag.None {
			RefuseAccepted(d, op, refusedNothingToDo, why)
			return
		}
	}
	if why := MayNotStart(d, op, spec); why != diag.None {
		// Leave JudgedAt alone, or every pass would write the state while the operation waits.
		markVerified(d, op)
		op.Message = named(d.Next, op, why)
		return
	}
	MarkAuthorized(d, op)
	begin(d, op)
	advance(d, op)
}

// verifyToStart checks the signature, times and target of a pending operation.
func verifyToStart(d *steps.Decision, op *clusterstate.OperationState) (schema.OperationSpec, *operation.Refusal) {
	spec, refusal := verify(d, op, OperationTime(d))
	if refusal == nil {
		refusal = operation.CheckTimes(spec, op.Override, OperationTime(d))
	}
	if refusal == nil {
		refusal = CheckTarget(d, op, spec)
	}
	return spec, refusal
}

// cannotVerify returns why signatures and times cannot be checked now, or diag.None.
func cannotVerify(d *steps.Decision) diag.Message {
	if why := ClockSkew(d); why != diag.None {
		return diag.Newf("ClockSkew: %s", why)
	}
	if d.In.Operations.Signers == nil {
		return diag.New(d.In.Operations.Problem)
	}
	return diag.None
}

// begin marks an operation as running and assigns its nonce.
func begin(d *steps.Decision, op *clusterstate.OperationState) {
	op.Phase = clusterstate.OperationRunning
	op.StartedAt = OperationTime(d)
	op.Message = diag.New("starting")
	if op.OnceNonce == "" {
		op.OnceNonce = d.In.Operations.Nonce + "-" + core.Short(op.Digest)
	}
}

// MayNotStart returns what a pending operation is waiting for, or diag.None.
func MayNotStart(d *steps.Decision, op *clusterstate.OperationState, spec schema.OperationSpec) diag.Message {
	if IsControl(spec.Kind) {
		return controlWaits(d, spec)
	}
	if d.In.Unlisted.EndsRun() {
		return diag.New(core.NextRunContinues)
	}
	if why := cmp.Or(diag.New(beingCancelled(d.Next, op)), targetPaused(d, spec)); why != diag.None {
		return why
	}
	if why, queued := WaitsFor(d.Next, op); why != diag.None {
		if queued {
			queue(d, op, spec)
		}
		return why
	}
	proc, _ := ProcedureFor(spec)
	refuse, wait := proc.Check(NewSituation(d, op, spec))
	if refuse == diag.None && wait == diag.None && op.Action == schema.ActionReboot {
		return converge.StageForReboot(d, op.Target)
	}
	return wait
}

// queue gives an operation the next turn. It does not wait for the drain of a machine that it would stop without one.
func queue(d *steps.Decision, op *clusterstate.OperationState, spec schema.OperationSpec) {
	d.In.QueueOperation(op.Name)
	if spec.Node != nil && spec.Node.SkipDrain {
		d.SkipsDrain = append(d.SkipsDrain, op.Target)
	}
	if spec.Shutdown != nil {
		d.SkipsDrain = slices.AppendSeq(d.SkipsDrain, maps.Keys(d.Next.Machines))
	}
}

// WaitsFor describes the activity that an operation must wait for, or returns "". queued is set if
// it only awaits its turn.
func WaitsFor(s *clusterstate.State, op *clusterstate.OperationState) (why diag.Message, queued bool) {
	if core.LockOwner(s) == op { // A restore with a marker keeps the lock while paused.
		return diag.None, false
	}
	work := activity.Of(op.Kind, op.Action)
	if why = activity.Check(s, activity.Holds, work, op).Why; why != diag.None {
		return why, false
	}
	why = activity.Check(s, activity.Queues, work, op).Why
	return why, why != diag.None
}

func NewSituation(d *steps.Decision, op *clusterstate.OperationState, spec schema.OperationSpec) Situation {
	return Situation{Decision: d, Op: op, Spec: spec}
}

// advance runs the next step of a started operation.
func advance(d *steps.Decision, op *clusterstate.OperationState) {
	spec, goes := verifyAgain(d, op)
	if !goes {
		return
	}
	if !op.Once && !beginOnce(d, op, spec) {
		return
	}
	if IsControl(spec.Kind) {
		Control(d, op, spec)
		return
	}
	if why := targetPaused(d, spec); why != diag.None {
		awaitPausedTarget(d, op, why)
		return
	}
	if AwaitsCancel(d.Next, op) {
		op.Message = diag.New(beingCancelled(d.Next, op))
		return
	}
	if refusal := CheckTarget(d, op, spec); refusal != nil {
		leftGit := refusal.Reason == refusedTargetUnknown || refusal.Reason == refusedTargetDiffers
		if op.Phase == clusterstate.OperationShutDown && leftGit {
			Finish(d, op, clusterstate.OperationCompleted, diag.New(op.Target+" was shut down and is no longer in Git"))
			return
		}
		Pause(d, op, diag.New(refusal.Message).With(signAgain))
		return
	}
	proc, _ := ProcedureFor(spec)
	pausing := atGates(op) && pauseRequest(d, op) != nil // That must not wait for the lock.
	if proc.lock && op.Phase == clusterstate.OperationRunning && !pausing && !takeLock(d, op) {
		if atGates(op) {
			d.In.QueueOperation(op.Name)
		}
		return
	}
	ApplyMove(d, op, proc, NewSituation(d, op, spec).nextUnlessPaused(proc))
}

// verifyAgain verifies an operation unless this process already has, and reports whether it may
// continue. The state's record is not enough: anyone with the state's key could forge it.
func verifyAgain(d *steps.Decision, op *clusterstate.OperationState) (schema.OperationSpec, bool) {
	judged := d.In.Operations.Judged[op.Digest] || slices.Contains(d.Plan.Judged, op.Digest)
	if judged && op.JudgedEpoch == d.Next.Writer.Epoch && operation.Digest([]byte(op.Data)) == op.Digest {
		spec, refusal := SpecOf(op)
		if refusal != nil {
			RefuseAccepted(d, op, refusal.Reason, diag.New(refusal.Message))
			return spec, false
		}
		return spec, true
	}
	if d.In.Operations.Signers == nil {
		op.Message = diag.New("another agent started it, and this agent cannot verify it: " + d.In.Operations.Problem)
		return schema.OperationSpec{}, false
	}
	// Verify as of the start or last resume, so that later expiry does not stop it halfway.
	spec, refusal := verify(d, op, op.JudgedAt)
	switch {
	case refusal == nil && !Supported(spec):
		op.Message = diag.Newf("another version of Ichor started it, and this version does not support %s operations", KindName(spec))
		return spec, false
	case refusal == nil:
		markVerified(d, op)
		return spec, true
	case slices.Contains(SignerRefusals, refusal.Reason) && op.Cancelling:
		// An authorized signer cancelled it, and a cancellation should not stop halfway.
		markVerified(d, op)
		spec, refusal := SpecOf(op)
		return spec, refusal == nil
	case slices.Contains(SignerRefusals, refusal.Reason):
		Pause(d, op, diag.New("another agent started it, and its signer is no longer authorized: "+refusal.Message).
			With(remedy.Do("add the signer again"), signAgain))
	default:
		RefuseAccepted(d, op, refusal.Reason, diag.New("the started operation in the state failed verification: "+refusal.Message))
	}
	return spec, false
}

// beginOnce claims the operation before its first effect, and reports whether the claim is held.
func beginOnce(d *steps.Decision, op *clusterstate.OperationState, spec schema.OperationSpec) bool {
	ops := d.In.Operations
	switch {
	case op.OnceNonce != "" && ops.Begun[op.Digest] == op.OnceNonce:
		op.Once = true
		return true
	case ops.Taken[op.Digest] != "":
		RefuseAccepted(d, op, refusedAlreadyRan, diag.New(ops.Taken[op.Digest]))
		return false
	}
	if why := ops.Unbegun[core.StartKey(op.Digest, op.Pause)]; why != "" {
		// Left running, it would block the cluster for as long as the error lasts.
		if IsControl(spec.Kind) {
			RefuseAccepted(d, op, refusedCannotBegin, diag.New(why).With(remedy.Do("fix the cause and create a new operation")))
		} else {
			Pause(d, op, diag.Newf("nothing was done: %s", why).With(remedy.Do("fix the cause").Then(remedy.Resume)))
		}
		return false
	}
	if proc, is := ProcedureFor(spec); is {
		why, wait := proc.Check(NewSituation(d, op, spec))
		switch {
		case why != diag.None && readsAgain(d, op):
			op.Message = diag.Newf("checking again: %s", why.Bare())
			return false
		case why != diag.None:
			Pause(d, op, why)
			return false
		case wait != diag.None:
			requeue(d, op, wait)
			return false
		case proc.lock && !takeLock(d, op):
			return false
		}
	}
	d.Plan.Begin = append(d.Plan.Begin, core.Beginning{Name: op.Name, Digest: op.Digest, Nonce: op.OnceNonce, Pause: op.Pause})
	d.Plan.Busy = true
	return false
}

// readsAgain reports whether an operation has only just started, and a read has failed in this pass.
// Its check is then repeated, as [Situation.held] does for the later ones.
func readsAgain(d *steps.Decision, op *clusterstate.OperationState) bool {
	if d.In.Timestamp().Sub(op.JudgedAt).Abs() >= d.In.Timing.Retry { // The clock may have been set back.
		return false
	}
	for _, seen := range d.In.Seen {
		if seen.Problem != "" {
			return true
		}
	}
	return d.In.Kubernetes != nil && d.In.Kubernetes.Problem != ""
}

// takeLock tries to take the cluster lock, and reports whether the operation holds it.
func takeLock(d *steps.Decision, op *clusterstate.OperationState) bool {
	holder := core.OperationLock(op.Digest)
	if l := d.Next.Lock; l != nil && l.Holder == holder {
		return true
	}
	if why, _ := WaitsFor(d.Next, op); why != diag.None {
		op.Message = named(d.Next, op, why)
		return false
	}
	d.Next.Lock = &clusterstate.Lock{Holder: holder, Reason: diag.Newf("%s: %s of %s", op.Name, cmp.Or(op.Action, op.Kind), cmp.Or(op.Target, d.In.Cluster.Name())), Since: d.In.Timestamp()}
	return true
}

// isOverdue reports whether a call has gone unsent for too long. The time of its step includes the earlier attempts.
func isOverdue(d *steps.Decision, a *core.Action, since time.Duration) bool {
	if a == nil || core.Idempotent(a.Kind) {
		return false
	}
	limit := d.In.Timing.Return * time.Duration(max(a.Attempt, 1))
	return since >= limit && !d.In.Stabilizing(a.Machine)
}

// ApplyMove applies a procedure's move to the operation and the plan.
func ApplyMove(d *steps.Decision, op *clusterstate.OperationState, proc Procedure, m move) {
	d.Plan.NeedKubernetes = d.Plan.NeedKubernetes || m.needKubernetes && d.In.Kubernetes == nil
	since := d.In.Elapsed(op.StepSince)
	if op.Step == m.Step && isOverdue(d, m.act, since) {
		spec, _ := SpecOf(op)
		m = NewSituation(d, op, spec).fail(op.Target, diag.Newf("the %s call for %s could not be sent for %s", m.act.Kind, m.act.Machine, since.Round(time.Second)).
			With(remedy.Do("check the agent's log, fix the cause").Then(remedy.Resume)))
	}
	enterStep(d, op, m.Step)
	if m.Step == stepGates {
		core.ReleaseLock(d.Next, core.OperationLock(op.Digest))
	}
	switch {
	case m.act != nil:
		act := *m.act
		act.Operation, act.Lock = op.Digest, ""
		if act.Owner != clusterstate.OwnerUpgrade && act.Owner != clusterstate.OwnerBootstrap {
			act.Owner = clusterstate.OwnerOperation
		}
		if proc.lock && op.Phase == clusterstate.OperationRunning {
			act.Lock = core.OperationLock(op.Digest)
		}
		if op.Shutdown == nil { // Its calls go to different machines.
			act.Attempt = max(act.Attempt, op.Sent[string(act.Kind)]+1)
		}
		op.Message = diag.Newf("%s%s", act.Why, steps.AgentNodeNote(d.Next, act))
		if d.Signed.Action == nil {
			d.Signed = steps.Result{Action: &act, More: m.more}
		}
	case m.Done != diag.None:
		phase := clusterstate.OperationCompleted
		if m.cancelled {
			phase = clusterstate.OperationCancelled
		}
		Finish(d, op, phase, m.Done)
	case m.Pause != diag.None:
		Pause(d, op, m.Pause)
	case m.rest != diag.None:
		op.Phase = clusterstate.OperationShutDown
		op.Message = named(d.Next, op, m.rest)
		core.ReleaseLock(d.Next, core.OperationLock(op.Digest))
	case m.later != diag.None:
		requeue(d, op, m.later)
	case m.Wait != diag.None:
		op.Message = named(d.Next, op, m.Wait)
	}
}

// requeue returns an operation that has done nothing to Pending and releases its lock, so that
// others can run and it can be cancelled.
func requeue(d *steps.Decision, op *clusterstate.OperationState, why diag.Message) {
	op.Phase = clusterstate.OperationPending
	op.Message = named(d.Next, op, why)
	op.Step, op.StepSince, op.Steps = "", time.Time{}, nil
	core.ReleaseLock(d.Next, core.OperationLock(op.Digest))
}

func enterStep(d *steps.Decision, op *clusterstate.OperationState, name string) {
	recordStep(op, name, OperationTime(d))
}

func recordStep(op *clusterstate.OperationState, name string, at time.Time) {
	if name == "" || op.Step == name {
		return
	}
	op.Step, op.StepSince = name, at
	op.Steps = append(op.Steps, clusterstate.OperationStep{Name: name, At: op.StepSince})
	if len(op.Steps) > maxSteps {
		op.Steps = op.Steps[len(op.Steps)-maxSteps:]
	}
}

// Pause stops an operation until a signed resume or cancel. Only a marked restore keeps the lock.
func Pause(d *steps.Decision, op *clusterstate.OperationState, why diag.Message) {
	op.Phase = clusterstate.OperationPaused
	op.Pause++
	op.Unchanged = changedNothing(op)
	why = withControls(d.Next, op, why)
	op.Failure = why
	op.Message = why
	if !op.Marked {
		core.ReleaseLock(d.Next, core.OperationLock(op.Digest))
	}
}

// Finish ends an operation and drops its signed data.
func Finish(d *steps.Decision, op *clusterstate.OperationState, phase clusterstate.OperationPhase, say diag.Message) {
	op.Phase = phase
	op.Message = named(d.Next, op, WithoutControls(say))
	op.FinishedAt = OperationTime(d)
	op.Data = ""
	op.Signature = ""
	op.Failure = diag.None
	op.Answer = diag.None
	op.Unchanged = false
	op.Shutdown = nil
	op.QueuedBoots = nil
	core.ReleaseLock(d.Next, core.OperationLock(op.Digest))
}

// RefuseAccepted refuses a previously accepted operation. Its name cannot be reused.
func RefuseAccepted(d *steps.Decision, op *clusterstate.OperationState, reason operation.Reason, why diag.Message) {
	Finish(d, op, clusterstate.OperationRefused, RefusalMessage(reason, WithRestoreAgain(op, reason, why)))
	op.Refusal = string(reason)
}

// PausedOperations describes each paused operation and its cause.
func PausedOperations(s *clusterstate.State) (paused diag.Message) {
	for _, op := range s.Operations {
		if op.Phase == clusterstate.OperationPaused {
			paused = diag.Join(paused, diag.Newf("operation %s is paused (%s)", op.Name, op.Failure))
		}
	}
	return paused
}
