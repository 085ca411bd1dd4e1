package ops

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"ichor.maesh.dev/internal/text/duration"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/recovery/restorecheck"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/secretbundle"
)

// finishRestore records what a finished restore leaves behind, and ends its operation.
func (s Situation) finishRestore(view *core.RestoreView) move {
	s.Op.Undo = ""
	if view.Restored != nil {
		s.Next.LastRestore, s.Next.Manifests = view.Restored, &clusterstate.ManifestSync{Requested: s.In.Timestamp()}
	}
	for _, name := range slices.Sorted(maps.Keys(view.Cordons)) {
		s.Next.Cordons = append(s.Next.Cordons, clusterstate.LeftCordon{Machine: name, Evacuation: view.Cordons[name]})
	}
	return move{Step: view.Step, Done: diag.Newf("%s%s", view.Say, s.copyNote()), cancelled: view.Cancelled}
}

// restartAfterRestore removes what a snapshot may have brought back of an earlier Kubernetes CA: the
// trust of the controller manager and the scheduler, and the CA of the system pods. A failure only
// adds a note.
func (s Situation) restartAfterRestore(view *core.RestoreView) (note diag.Message, pending bool) {
	older := s.Spec.EtcdRestore.AcceptOlder
	if !older && !restorecheck.KubernetesCAReplaced(s.Next.Authorities) || view.Restored == nil || view.Cancelled || s.Op.Cancelling {
		return diag.None, false
	}
	ca := s.Next.Cluster.CAs[secretbundle.AuthorityKubernetes.Key()]
	job := pruneClientCAs(ca, "")
	job.Operation, job.Attempt = s.Op.Digest, s.Op.Pause+1
	pruned, restarted, limit := s.In.Job(job), core.JobResult{Done: true}, s.In.Timing.ComeBack
	if older {
		restarted, limit = s.restartPods(ca)
	}
	late := s.Op.Step == stepRequested || s.Op.Step == stepRestartPods && s.timedOut(limit)
	if !late && (!pruned.Done || !restarted.Done) {
		return diag.None, true
	}
	if !pruned.Done {
		note = diag.Newf("; the controller manager and the scheduler may accept an earlier Kubernetes CA (%s)",
			cmp.Or(pruned.Failure, "not checked yet")).With(remedy.Run(kube.PruneClientCAsCommand))
	}
	if !restarted.Done {
		note = diag.Newf("%s; the system pods may not have restarted (%s): check them with kubectl", note, cmp.Or(restarted.Failure, "still rolling out"))
	} else if restarted.Output != "" {
		note = diag.Newf("%s; %s", note, restarted.Output)
	}
	return note, false
}

// snapshotAfter records the restore, which makes a snapshot due at every destination, and waits for
// the one at its own. A failure only adds a note to the result: etcd is restored, and the backup
// retries.
func (s Situation) snapshotAfter(view *core.RestoreView) (note diag.Message, pending bool) {
	if view.Restored == nil || view.Cancelled || s.Op.Cancelling {
		return diag.None, false
	}
	s.Next.LastRestore = view.Restored
	ref := s.Spec.EtcdRestore.BackupRef
	s.Spec.EtcdBackup = &schema.EtcdBackupOperation{BackupRef: ref}
	why := diag.New(steps.BackupHold(s.Next, *s.In).Message)
	switch b, memory := s.backup(), s.In.State.Backups[ref.Name]; {
	case memory != nil && memory.AfterRestore.Equal(view.Restored.At) && memory.Attempt == nil:
		if why = memory.LastError; why == diag.None {
			return diag.New("; a snapshot of the restored etcd is stored"), false
		}
	case b == nil || b.Spec.Suspend:
		why = diag.New("the backup is suspended or no longer in Git")
	case why != diag.None:
	case s.Op.Step == stepRequested && s.timedOut(s.In.Timing.ComeBack):
		why = diag.New("it did not finish within " + duration.Format(s.In.Timing.ComeBack))
	default:
		return diag.None, true
	}
	return diag.Newf("; there is no snapshot of the restored etcd yet (%s)", why).With(remedy.Run("ichor backup now")), false
}

// endIfFinishedByHand ends a paused restore once its marker shows that 'restore --recover-cluster'
// has finished it. That needs no signature, because nothing is sent to any machine.
func endIfFinishedByHand(d *steps.Decision, op *clusterstate.OperationState) {
	spec, refusal := SpecOf(op)
	if refusal != nil || spec.EtcdRestore == nil {
		return
	}
	if view := d.In.Restore; view != nil && view.Digest == op.Digest && view.Done {
		ApplyMove(d, op, Procedure{}, NewSituation(d, op, spec).finishRestore(view))
		return
	}
	d.Plan.Restore = &core.RestoreOrder{Digest: op.Digest, Pause: op.Pause, Spec: *spec.EtcdRestore, Marked: true, Watch: true}
}

// cancelRestore applies once the marker is written.
func cancelRestore(_ *clusterstate.State, op *clusterstate.OperationState) (effect, refusal string) {
	switch {
	case !op.Marked:
		return "", ""
	case op.Cancelling && op.Phase == clusterstate.OperationPaused:
		return "", fmt.Sprintf("%s paused while it was being cancelled; resume it to finish the cancellation", op.Name)
	case op.Cancelling:
		return "", op.Name + " is already being cancelled"
	case op.Undo == "":
		return "", fmt.Sprintf("%s cannot be cancelled now: the control planes are being wiped and etcd has not recovered yet; "+
			"let it continue, or, if it is paused, resume it or run the recovery command in its status", op.Name)
	case op.Undo == clusterstate.UndoRejoin:
		return fmt.Sprintf("%s (%s) is rolled back: the control planes that left etcd rejoin it one at a time, and no data is lost", op.Name, About(op)), ""
	}
	return fmt.Sprintf("%s (%s) is cancelled: the current etcd is kept, and Ichor joins the remaining control planes as usual", op.Name, About(op)), ""
}
