package ops

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"ichor.maesh.dev/internal/text/duration"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/bundles"
	"ichor.maesh.dev/talos/secretbundle"
)

// A CA rotation moves every machine through three stages, and completes each everywhere before the
// next. Machines one stage apart trust each other, so it can stop at any point at which pods work;
// see ca_rotation_switch.go.

const (
	stepRestartPods   = "restart pods"
	stepSnapshotAfter = "final snapshot"
)

func SignedRotation(spec schema.OperationSpec) secretbundle.Rotation {
	r := spec.CARotation
	return secretbundle.Rotation{Authority: secretbundle.Authority(r.Authority), From: r.From, To: r.To}
}

func nextRotation(s Situation) move {
	r := s.Next.Rotation
	switch {
	case r == nil || r.Operation != s.Op.Digest:
		return s.startRotation()
	case r.Phase == clusterstate.RotationRestart:
		return s.restartForRotation(r)
	case switching(s.Decision):
		return s.switchControlPlanes(r)
	case s.Op.Failure != diag.None:
		return s.pauseRotation(s.Op.Failure)
	case r.Phase == clusterstate.RotationDone:
		return s.finishRotation(r)
	}
	return s.rotateMachines(r)
}

// startRotation passes the gates, takes a snapshot and records the rotation. It changes no machine.
func (s Situation) startRotation() move {
	refuse, wait := checkRotation(s)
	switch {
	case refuse != diag.None:
		return move{Pause: refuse}
	case wait != diag.None:
		return move{Wait: wait}
	case s.In.Kubernetes == nil:
		return move{needKubernetes: true}
	}
	if s.Next.Rotation != nil {
		return s.takeOverRotation()
	}
	if s.Op.Step != stepRequested {
		request := steps.GateRequest{Purpose: steps.ForComponent, Operation: s.Op.Digest, Skip: s.Spec.CARotation.SkipGates}
		if p := steps.AwaitGates(s.Decision, s.Wanted[0], cordonOwner(s.Op), request); !p.Done() {
			return move{Step: stepGates, Wait: p.Wait, Pause: p.Stuck}
		}
	}
	switch p := s.rotationSnapshot("before"); {
	case p.Stuck != diag.None:
		return move{Step: stepRequested, Pause: diag.Newf("%s%s", NothingChanged, p.Stuck).With(remedy.Do("repair or suspend the backup").Then(remedy.Resume))}
	case p.Wait != diag.None:
		return move{Step: stepRequested, Wait: p.Wait}
	}
	signed := s.Spec.CARotation
	s.Next.Rotation = &clusterstate.CARotation{Authority: signed.Authority, From: signed.From, To: signed.To, Operation: s.Op.Digest}
	return s.enterPhase(clusterstate.RotationAccept)
}

// takeOverRotation continues a rotation from what the machines show. The gates are not consulted,
// because the unfinished rotation may be what closes them.
func (s Situation) takeOverRotation() move {
	r := s.Next.Rotation
	if earlier := core.OperationOf(s.Next, r.Operation); earlier != nil && !earlier.Phase.Over() {
		Finish(s.Decision, earlier, clusterstate.OperationCancelled, diag.New("continued by "+s.Op.Name))
	}
	r.Operation = s.Op.Digest
	return s.enterPhase(r.Phase)
}

// enterPhase stores a phase before any machine is changed for it.
func (s Situation) enterPhase(phase clusterstate.RotationPhase) move {
	setRotationPhase(s.Decision, phase)
	switch phase {
	case clusterstate.RotationRestart:
		return move{Step: stepRestartPods, Wait: diag.New(restartingPods)}
	case clusterstate.RotationDone:
		return move{Step: stepSnapshotAfter, Wait: diag.New("every machine has dropped the old CA")}
	}
	return move{Step: string(phase), Wait: diag.New(phaseGoal(s.Next.Rotation))}
}

func phaseGoal(r *clusterstate.CARotation) string {
	goal := [...]string{secretbundle.CAAccept: "accepting the new", secretbundle.CAIssue: "switching to the new", secretbundle.CADrop: "dropping the old"}
	return fmt.Sprintf("%s %s CA", goal[bundles.StageOf(r.Phase)], bundles.RotationOf(r).Authority.Title())
}

// rotateMachines advances the phase on one machine at a time.
func (s Situation) rotateMachines(r *clusterstate.CARotation) move {
	names := rotationOrder(s.Decision, r)
	if !slices.Contains(names, r.Machine) {
		next := slices.IndexFunc(names, func(name string) bool { return !s.stillProved(r, name) })
		if next < 0 {
			return s.endPhase(r)
		}
		s.startTurn(r, names[next])
	}
	p := s.rotateMachine(r, r.Machine)
	if limit := s.In.Timing.ComeBack; !p.Done() && s.rotationTimedOut(r, limit) && !s.In.Stabilizing(r.Machine) {
		return s.pauseRotation(diag.Newf("%s has not finished %s within %s: %s", r.Machine, phaseGoal(r), duration.Format(limit),
			cmp.Or(p.Wait, diag.New("its config does not keep the change"))))
	}
	return s.turnMove(r, p)
}

func (s Situation) startTurn(r *clusterstate.CARotation, name string) {
	r.Machine, r.Since, r.Kubelet, r.Failure = name, s.In.Timestamp(), "", diag.None
	// Appending to nil keeps an empty list in its decoded form.
	r.Proved = append([]string(nil), slices.DeleteFunc(r.Proved, func(proved string) bool { return proved == name })...)
}

// turnMove returns the move for the current machine's progress, and ends its turn if it is done.
func (s Situation) turnMove(r *clusterstate.CARotation, p steps.Progress) move {
	name := r.Machine
	progress := fmt.Sprintf("%s (%d of %d machines done)", phaseGoal(r), len(r.Proved), len(rotationOrder(s.Decision, r)))
	if p.Done() {
		r.Proved, r.Machine, r.Kubelet = slices.Sorted(slices.Values(append(r.Proved, name))), "", ""
		return move{Step: string(r.Phase), Wait: diag.Newf("%s: %s is done", progress, name)}
	}
	s.report(name, "Operating", diag.Newf("%s is %s (operation %s)", name, phaseGoal(r), s.Op.Name))
	if p.Act != nil {
		p.Act.Why = diag.Newf("%s: %s", progress, p.Act.Why)
		// ApplyMove limits a step's first call by the step's age. A phase has many calls and its own limits.
		p.Act.Attempt = s.sent(p.Act.Kind) + 1
		return move{Step: string(r.Phase), act: p.Act}
	}
	return move{Step: string(r.Phase), Wait: diag.Newf("%s: %s", progress, p.Wait)}
}

// rotationAge returns the time spent on the current machine or phase since the last resume.
func (s Situation) rotationAge(r *clusterstate.CARotation) time.Duration {
	return min(s.In.ElapsedAtLeast(r.Since), s.Since())
}

// rotationTimedOut records the limit of the current machine or phase, and reports whether it has been reached.
func (s Situation) rotationTimedOut(r *clusterstate.CARotation, limit time.Duration) bool {
	since := r.Since
	if s.Op.StepSince.After(since) {
		since = s.Op.StepSince
	}
	return s.In.AwaitAged(core.Wait{Machine: s.Op.Target, Since: since, Limit: limit, Age: s.rotationAge(r)}).Expired()
}

func (s Situation) endPhase(r *clusterstate.CARotation) move {
	if why := leftBehind(s.Decision, secretbundle.Authority(r.Authority)); why != diag.None {
		return s.pauseRotation(why)
	}
	switch {
	case r.Phase == clusterstate.RotationAccept:
		return s.enterPhase(clusterstate.RotationIssue)
	case r.Phase == clusterstate.RotationDrop:
		return s.enterPhase(clusterstate.RotationDone)
	}
	return s.enterPhase(clusterstate.RotationDrop)
}

func (s Situation) pauseRotation(why diag.Message) move {
	if r := s.Next.Rotation; r.OlderPods != diag.None {
		why = diag.Newf("%s; %s", why, r.OlderPods)
	}
	return move{Pause: diag.Newf("%s; the rotation is safe to leave paused", why).With(remedy.Do("repair or remove the machine"))}
}

// finishRotation removes the last trust in the old CA and takes the first snapshot without it. A
// failed snapshot only adds a note.
func (s Situation) finishRotation(r *clusterstate.CARotation) move {
	if bundles.RotationOf(r).Authority == secretbundle.AuthorityKubernetes {
		job := pruneClientCAs(r.To, r.From)
		job.Operation, job.Attempt = s.Op.Digest, s.Op.Pause+1
		switch result := s.In.Job(job); {
		case result.Done:
		case result.Failure != "" && s.rotationTimedOut(r, s.In.Timing.ComeBack):
			return move{Pause: diag.Newf("the controller manager, the scheduler and aggregated API servers may still accept the old CA: %s", result.Failure).
				With(remedy.Do("fix the cause").Then(remedy.Resume))}
		default:
			return move{Step: stepSnapshotAfter, Wait: diag.New(cmp.Or(result.Failure, "removing the old CA from the controller manager and the scheduler"))}
		}
	}
	p := s.rotationSnapshot("after")
	if p.Wait != diag.None {
		return move{Step: stepSnapshotAfter, Wait: p.Wait}
	}
	done := diag.Newf("rotated the %s CA on %s, and certificates from the old CA are refused",
		bundles.RotationOf(r).Authority.Title(), plural.Of(len(rotationOrder(s.Decision, r)), "machine", "machines")).
		With(FinishInGit)
	if r.OlderPods != diag.None {
		done = diag.Newf("%s; %s", done, r.OlderPods)
	}
	if p.Stuck != diag.None {
		done = diag.Newf("%s%s", done, diag.Newf("; %s", p.Stuck).With(remedy.Run("ichor backup now")))
	}
	s.Next.Rotation = nil
	return move{Step: stepSnapshotAfter, Done: done}
}

// rotationSnapshot is done at once if the cluster has no backup. A resume requests another snapshot.
func (s Situation) rotationSnapshot(when string) steps.Progress {
	b := steps.ActiveBackup(s.In.Cluster)
	if b == nil {
		return steps.Progress{}
	}
	p := steps.AwaitSnapshot(s.Decision, core.BackupOrder{Backup: b.Metadata.Name, Digest: fmt.Sprintf("rotation:%.12s:%d:%s", s.Op.Digest, s.Op.Pause, when)})
	if p.Stuck != diag.None {
		p.Stuck = diag.Newf("backup %s cannot take the snapshot %s the rotation (%s)", b.Metadata.Name, when, p.Stuck)
	}
	return p
}
