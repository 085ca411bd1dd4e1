package ops

import (
	"cmp"
	"slices"
	"time"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/activity"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/bundles"
	"ichor.maesh.dev/talos/health"
	"ichor.maesh.dev/talos/secretbundle"
)

// A pod trusts only the Kubernetes CA that it started with. From the moment that the first API server
// switches to the new CA until the system pods have restarted, a rotation therefore never pauses. It
// works around a control plane that fails, releases the lock for repairs, and continues by itself.

const restartingPods = "restarting kube-proxy, the CNI, CoreDNS and certificate approvers with the current Kubernetes CA"

// switching reports whether an API server may have a certificate that the system pods refuse.
func switching(d *steps.Decision) bool {
	r := d.Next.Rotation
	if r == nil || secretbundle.Authority(r.Authority) != secretbundle.AuthorityKubernetes {
		return false
	}
	return r.Phase == clusterstate.RotationRestart || r.Phase == clusterstate.RotationIssue && slices.ContainsFunc(rotatingControlPlanes(d), func(name string) bool {
		if at, known := observedStage(d, name); known {
			return at >= secretbundle.CAIssue
		}
		return slices.Contains(r.Proved, name) || name == r.Machine && r.Kubelet != ""
	})
}

func rotatingControlPlanes(d *steps.Decision) []string {
	return slices.DeleteFunc(rotationOrder(d, d.Next.Rotation), func(name string) bool { return !core.IsControlPlane(d.In.Cluster.Machine(name)) })
}

func observedStage(d *steps.Decision, name string) (at secretbundle.CAStage, known bool) {
	seen, _ := d.In.Observed(name)
	return bundles.RotationOf(d.Next.Rotation).StageOf(seen.Active)
}

// servesNewCA reports whether a control plane's API server is ready and has switched.
func servesNewCA(d *steps.Decision, name string) bool {
	seen, _ := d.In.Observed(name)
	at, known := observedStage(d, name)
	return known && at >= secretbundle.CAIssue && !health.Check(seen.Observation).Has(health.APIServer)
}

// switchControlPlanes finishes the phase issue. The workers have completed it already.
func (s Situation) switchControlPlanes(r *clusterstate.CARotation) move {
	if s.Op.Failure != diag.None {
		r.Failure = s.Op.Failure
		r.Since = s.In.Timestamp()
		s.Op.Failure = diag.None
	}
	pending := slices.DeleteFunc(rotatingControlPlanes(s.Decision), func(name string) bool {
		at, known := observedStage(s.Decision, name)
		return slices.Contains(r.Proved, name) && (!known || at >= secretbundle.CAIssue)
	})
	if len(pending) == 0 {
		return s.enterPhase(clusterstate.RotationRestart)
	}
	if name := s.nextToSwitch(r, pending); name != "" {
		s.startTurn(r, name)
	}
	p := steps.Progress{Wait: r.Failure}
	if r.Failure == diag.None {
		p = s.rotateMachine(r, r.Machine)
	}
	if p.Act != nil && s.rotationTimedOut(r, s.In.Timing.ComeBack) {
		r.Failure, r.Since = diag.New("the config of "+r.Machine+" does not keep the change"), s.In.Timestamp()
		p = steps.Progress{Wait: r.Failure}
	}
	if p.Wait == diag.None || !s.turnStalled(r) {
		return s.turnMove(r, p)
	}
	pods := "no API server serves the new CA yet"
	if slices.ContainsFunc(rotatingControlPlanes(s.Decision), func(name string) bool { return servesNewCA(s.Decision, name) }) {
		pods = "the system pods were restarted, and cannot use an API server that still has the old CA"
		if result, _ := s.restartPods(r.To); !result.Done {
			pods = "the system pods are cut off from the API: " + cmp.Or(result.Failure, "they are restarting")
		}
	}
	s.allowRepairs()
	return move{Step: string(r.Phase), Wait: diag.Newf("%s has not finished %s (%s); %s", r.Machine, phaseGoal(r), p.Wait, pods).
		With(remedy.Do("repair or remove %s, and the rotation continues by itself", r.Machine))}
}

// allowRepairs releases the cluster lock until the next pass.
func (s Situation) allowRepairs() { core.ReleaseLock(s.Next, core.OperationLock(s.Op.Digest)) }

// turnStalled reports whether the current control plane should no longer hold up the others.
func (s Situation) turnStalled(r *clusterstate.CARotation) bool {
	limit := s.In.Timing.ComeBack
	if _, _, why := s.rotatable(bundles.RotationOf(r), r.Machine); why != diag.None {
		limit = s.In.Timing.Patience
	}
	return r.Failure != diag.None || s.rotationTimedOut(r, limit)
}

// nextToSwitch returns the control plane that starts a new turn, or "" if the current turn goes on.
func (s Situation) nextToSwitch(r *clusterstate.CARotation, pending []string) string {
	current := slices.Index(pending, r.Machine)
	if current >= 0 && !s.turnStalled(r) {
		return ""
	}
	// After a failed call, leave the lock free for a while.
	if current >= 0 && r.Failure != diag.None && s.rotationAge(r) < s.In.Timing.Patience {
		return ""
	}
	for _, name := range slices.Concat(pending[current+1:], pending[:current+1]) {
		probe := *r // rotateMachine records the kubelet's run.
		if p := s.rotateMachine(&probe, name); p.Act != nil || p.Done() && name != r.Machine {
			return name
		}
	}
	switch {
	case current < 0:
		return pending[0]
	case r.Failure != diag.None:
		return r.Machine
	}
	return ""
}

// restartPods returns the result of the job that restarts the system pods for a Kubernetes CA, and
// how long that may take. DaemonSets restart one node at a time.
func (s Situation) restartPods(fingerprint string) (core.JobResult, time.Duration) {
	job := core.Action{Kind: core.ActRestartPods, Digest: fingerprint, Attempt: s.Op.Pause + 1, Operation: s.Op.Digest}
	return s.In.Job(job), s.In.Timing.Return + time.Duration(len(s.In.Cluster.Machines))*s.In.Timing.Quiet
}

func (s Situation) restartForRotation(r *clusterstate.CARotation) move {
	result, _ := s.restartPods(r.To)
	if result.Failure != "" {
		s.allowRepairs()
		return move{Step: stepRestartPods, Wait: diag.Newf("system pods that have not restarted are cut off from the API: %s", result.Failure).
			With(remedy.Do("fix the cause, and the rotation continues by itself"))}
	}
	if !result.Done {
		return move{Step: stepRestartPods, Wait: diag.New(restartingPods)}
	}
	r.OlderPods = diag.New(result.Output)
	if why := leftBehind(s.Decision, secretbundle.AuthorityKubernetes); why != diag.None {
		return s.pauseRotation(why)
	}
	return s.enterPhase(clusterstate.RotationDrop)
}

// finishUnattended requests the jobs that a Kubernetes rotation needs even if no operation runs, as
// after a lost state. They change no machine.
func finishUnattended(d *steps.Decision) {
	if _, paused := core.Paused(d.In.Cluster.Object.Metadata); paused || d.In.Observes() || d.Next.Lock != nil || activity.Exclusive(d.Next) != nil {
		return
	}
	r, declared := d.Next.Rotation, d.In.NextBundle.Rotation
	if r == nil {
		if declared.Authority == secretbundle.AuthorityKubernetes && RotationReminder(d) != diag.None {
			d.In.Job(pruneClientCAs(declared.To, declared.From))
		}
		return
	}
	if op := core.OperationOf(d.Next, r.Operation); (op == nil || op.Phase == clusterstate.OperationPaused) && switching(d) &&
		!slices.ContainsFunc(rotatingControlPlanes(d), func(name string) bool { return !servesNewCA(d, name) }) {
		d.In.Job(core.Action{Kind: core.ActRestartPods, Digest: r.To})
	}
}

// pruneClientCAs returns the job that removes an old CA from the components other than API servers
// and kubelets. dropped may be empty.
func pruneClientCAs(current, dropped string) core.Action {
	return core.Action{Kind: core.ActPruneClientCAs, Digest: current, Facts: map[string]string{core.FactDroppedCA: dropped}}
}
