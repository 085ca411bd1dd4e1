package ops

import (
	"fmt"
	"maps"
	"slices"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/bundles"
	"ichor.maesh.dev/talos/secretbundle"
)

// setRotationPhase starts a phase, and records the CA that issues certificates in it.
func setRotationPhase(d *steps.Decision, phase clusterstate.RotationPhase) {
	r := d.Next.Rotation
	r.Phase, r.Since, r.Proved, r.Machine, r.Kubelet, r.Failure = phase, d.In.Timestamp(), nil, "", "", diag.None
	if bundles.StageOf(phase) >= secretbundle.CAIssue {
		issuers := map[string]string{} // A plan without a state knows no CAs.
		maps.Copy(issuers, d.Next.Cluster.CAs)
		issuers[secretbundle.Authority(r.Authority).Key()] = r.To
		d.Next.Cluster.CAs = issuers
	}
}

// FollowRotation maintains the record of a rotation that no operation drives: one that was
// cancelled, or that the machines show after the state was lost.
func FollowRotation(d *steps.Decision) {
	defer finishUnattended(d)
	if r := d.Next.Rotation; r != nil && r.Operation != "" {
		op := core.OperationOf(d.Next, r.Operation)
		switch {
		case op != nil && !op.Phase.Over():
			return
		case r.Phase == clusterstate.RotationDone, r.Phase == clusterstate.RotationAccept && op != nil && op.Phase == clusterstate.OperationCancelled:
			d.Next.Rotation = nil // An ordinary rollout removes a CA that is only accepted.
			return
		}
		r.Operation = ""
	}
	rotation := d.In.NextBundle.Rotation
	if d.In.NextBundle.Stale || rotation == (secretbundle.Rotation{}) || d.Next.Rotation == nil && rotated(d) {
		return
	}
	shown := shownStage(d, rotation)
	changing := len(core.Rollouts(d.Next))+len(core.Upgrades(d.Next)) > 0
	if shown == secretbundle.CAAccept && d.Next.Rotation == nil && (changing || core.WaveWaits(d.Next)) {
		return // A rotation would hold that work forever, and a CA that is only accepted does no harm.
	}
	if shown > secretbundle.CAOld && (d.Next.Rotation == nil || shown > bundles.StageOf(d.Next.Rotation.Phase)) {
		d.Next.Rotation = &clusterstate.CARotation{Authority: string(rotation.Authority), From: rotation.From, To: rotation.To}
		setRotationPhase(d, clusterstate.RotationPhase(shown.String()))
	}
	if r := d.Next.Rotation; r != nil && r.Phase == clusterstate.RotationDrop && !slices.ContainsFunc(rotationOrder(d, r), func(name string) bool {
		seen, _ := d.In.Observed(name)
		at, _ := rotation.StageOf(seen.Active)
		return at != secretbundle.CADrop || unsettledConfig(seen)
	}) {
		d.Next.Rotation = nil
	}
}

// RotationJustCancelled reports whether this decision has dropped a cancelled rotation. Its configs
// were still rendered with the new CA, so only the next decision can compare the machines with Git.
func RotationJustCancelled(d *steps.Decision) bool {
	before := d.In.State.Rotation
	return before != nil && before.Phase == clusterstate.RotationAccept && d.Next.Rotation == nil
}

// shownStage returns the furthest stage of a control plane. Workers are not trusted with this.
func shownStage(d *steps.Decision, rotation secretbundle.Rotation) (furthest secretbundle.CAStage) {
	for _, m := range d.In.Cluster.Machines {
		seen, _ := d.In.Observed(m.Metadata.Name)
		if !core.IsControlPlane(m) {
			continue
		}
		if at, _ := rotation.StageOf(seen.Active); !core.LeftAccepting(d.In.State, m.Metadata.Name, at) {
			furthest = max(furthest, at)
		}
	}
	return furthest
}

// rotated reports whether the CA of the next bundle issues certificates.
func rotated(d *steps.Decision) bool {
	r := d.In.NextBundle.Rotation
	return r.To != "" && d.Next.Cluster.CAs[r.Authority.Key()] == r.To
}

var FinishInGit = remedy.Run("ichor secrets rotate --finish").Then(remedy.Do("merge the result"))

// RotationVerdict returns the status of a cluster whose CA is being rotated, or the zero Verdict.
func RotationVerdict(d *steps.Decision) core.Verdict {
	r := d.Next.Rotation
	if r == nil {
		return core.Verdict{}
	}
	ca, name := bundles.RotationOf(r).Authority.Title(), d.In.Cluster.Name()
	op, waiting := core.OperationOf(d.Next, r.Operation), "config changes wait"
	if switching(d) {
		waiting = "system pods may be cut off from the API until it continues"
	}
	switch {
	case op != nil && op.Phase == clusterstate.OperationPaused:
		return core.Verdictf("OperationPaused", "the rotation of the %s CA is paused in phase %s, and %s: %s", ca, r.Phase, waiting, op.Failure).
			With(core.Resume(op).When("to continue"))
	case op != nil:
		return core.Verdictf("RotatingCA", "operation %s: %s", op.Name, op.Message)
	}
	return core.Verdictf("RotationUnfinished", "a rotation of the %s CA stopped in phase %s, and %s", ca, r.Phase, waiting).
		With(remedy.Run("ichor cluster rotate-ca %s --confirm %s", name, name).When("to continue"))
}

// RotationReminder returns what is left to do in Git after a rotation, or diag.None.
func RotationReminder(d *steps.Decision) diag.Message {
	if d.Next.Rotation != nil || d.In.NextBundle.Stale || !rotated(d) {
		return diag.None
	}
	return diag.Newf("the %s CA was rotated", d.In.NextBundle.Rotation.Authority.Title()).With(FinishInGit)
}

// cancelRotation lets a rotation only go forward once a machine may use the new CA.
func cancelRotation(s *clusterstate.State, op *clusterstate.OperationState) (effect, refusal string) {
	switch r := s.Rotation; {
	case r == nil || r.Operation != op.Digest || r.Phase == clusterstate.RotationDone:
	case r.Phase != clusterstate.RotationAccept:
		refusal = fmt.Sprintf("%s cannot be cancelled in phase %s, because machines already use the new CA; resume it instead", op.Name, r.Phase)
	case op.Phase == clusterstate.OperationPaused:
		effect = fmt.Sprintf("%s (%s) is cancelled, and a config rollout removes the new CA from the machines that accept it", op.Name, About(op))
	}
	return effect, refusal
}
