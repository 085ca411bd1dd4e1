package ops

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// finishRestore records what a finished restore leaves behind, and ends its operation.
func (s Situation) finishRestore(view *core.RestoreView) move {
	s.Op.Undo = ""
	if view.Restored != nil {
		s.Next.LastRestore, s.Next.Manifests = view.Restored, &statefile.ManifestSync{Requested: s.In.Timestamp()}
	}
	for _, name := range slices.Sorted(maps.Keys(view.Cordons)) {
		s.Next.Cordons = append(s.Next.Cordons, statefile.LeftCordon{Machine: name, Evacuation: view.Cordons[name]})
	}
	return move{Step: view.Step, Done: view.Say, cancelled: view.Cancelled}
}

// restartAfterRestore restarts the system pods after the restore of an older snapshot, which may
// have given them the Kubernetes CA from before a rotation. A failure only adds a note.
func (s Situation) restartAfterRestore(view *core.RestoreView) (note string, pending bool) {
	if !s.Spec.EtcdRestore.AcceptOlder || view.Restored == nil || view.Cancelled || s.Op.Cancelling {
		return "", false
	}
	result, limit := s.restartPods(s.Next.Cluster.CAs[talos.AuthorityKubernetes.Key()])
	switch {
	case result.Done && result.Output != "":
		return "; " + result.Output, false
	case result.Done:
		return "", false
	case s.Op.Step == stepRequested, s.Op.Step == stepRestartPods && s.Since() >= limit:
		return fmt.Sprintf("; the system pods may not have restarted (%s): check them with kubectl", cmp.Or(result.Failure, "still rolling out")), false
	}
	return "", true
}

// snapshotAfter records the restore, which makes a snapshot due at every destination, and waits for
// the one at its own. A failure only adds a note to the result: etcd is restored, and the backup
// retries.
func (s Situation) snapshotAfter(view *core.RestoreView) (note string, pending bool) {
	if view.Restored == nil || view.Cancelled || s.Op.Cancelling {
		return "", false
	}
	s.Next.LastRestore = view.Restored
	ref := s.Spec.EtcdRestore.BackupRef
	s.Spec.EtcdBackup = &schema.EtcdBackupOperation{BackupRef: ref}
	why := steps.BackupHold(s.In.Cluster, s.Next, *s.In).Message
	switch b, memory := s.backup(), s.In.State.Backups[ref.Name]; {
	case memory != nil && memory.AfterRestore.Equal(view.Restored.At) && memory.Attempt == nil:
		if why = memory.LastError; why == "" {
			return "; a snapshot of the restored etcd is stored", false
		}
	case b == nil || b.Spec.Suspend:
		why = "the backup is suspended or no longer in Git"
	case why != "":
	case s.Op.Step == stepRequested && s.Since() >= s.In.Timing.ComeBack:
		why = "it did not finish within " + core.FormatDuration(s.In.Timing.ComeBack)
	default:
		return "", true
	}
	return fmt.Sprintf("; there is no snapshot of the restored etcd yet (%s): run 'ichor backup now'", why), false
}

// endIfFinishedByHand ends a paused restore once its marker shows that 'restore --recover-cluster'
// has finished it. That needs no signature, because nothing is sent to any machine.
func endIfFinishedByHand(d *steps.Decision, op *statefile.OperationState) {
	spec, refusal := SpecOf(op)
	if refusal != nil || spec.EtcdRestore == nil {
		return
	}
	if view := d.In.Restore; view != nil && view.Digest == op.Digest && view.Done {
		ApplyMove(d, op, Procedure{}, newSituation(d, op, spec).finishRestore(view))
		return
	}
	d.Plan.Restore = &core.RestoreOrder{Digest: op.Digest, Pause: op.Pause, Spec: *spec.EtcdRestore, Marked: true, Watch: true}
}
