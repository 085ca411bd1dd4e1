package reconcile

import (
	"fmt"
	"maps"
	"slices"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// finishRestore records what a finished restore leaves behind, and ends its operation.
func (s situation) finishRestore(view *RestoreView) move {
	s.op.Undo = ""
	if view.Restored != nil {
		s.next.LastRestore = view.Restored
	}
	for _, name := range slices.Sorted(maps.Keys(view.Cordons)) {
		s.next.Cordons = append(s.next.Cordons, statefile.LeftCordon{Machine: name, Evacuation: view.Cordons[name]})
	}
	return move{step: view.Step, done: view.Say, cancelled: view.Cancelled}
}

// snapshotAfter records the restore, which makes a snapshot due at every destination, and waits for the
// one at its own. A failure only adds a note to the result: etcd is restored, and the backup retries.
func (s situation) snapshotAfter(view *RestoreView) (note string, pending bool) {
	if view.Restored == nil || view.Cancelled || s.op.Cancelling {
		return "", false
	}
	s.next.LastRestore = view.Restored
	ref := s.spec.EtcdRestore.BackupRef
	s.spec.EtcdBackup = &schema.EtcdBackupOperation{BackupRef: ref}
	why := backupHold(s.in.Cluster, s.next, *s.in).Message
	switch b, memory := s.backup(), s.in.State.Backups[ref.Name]; {
	case memory != nil && memory.AfterRestore.Equal(view.Restored.At) && memory.Attempt == nil:
		if why = memory.LastError; why == "" {
			return "; a snapshot of the restored etcd is stored", false
		}
	case b == nil || b.Spec.Suspend:
		why = "the backup is suspended or no longer in Git"
	case why != "":
	case s.op.Step == stepRequested && s.since() >= s.in.Timing.ComeBack:
		why = "it did not finish within " + inWords(s.in.Timing.ComeBack)
	default:
		return "", true
	}
	return fmt.Sprintf("; there is no snapshot of the restored etcd yet (%s): run 'ichor backup now'", why), false
}

// endIfFinishedByHand ends a paused restore once its marker shows that 'restore --recover-cluster' has
// finished it. That needs no signature, because nothing is sent to any machine.
func (d *decision) endIfFinishedByHand(op *statefile.OperationState) {
	spec, refusal := specOf(op)
	if refusal != nil || spec.EtcdRestore == nil {
		return
	}
	if view := d.in.Restore; view != nil && view.Digest == op.Digest && view.Done {
		d.make(op, procedure{}, d.situation(op, spec).finishRestore(view))
		return
	}
	d.plan.Restore = &RestoreOrder{Digest: op.Digest, Pause: op.Pause, Spec: *spec.EtcdRestore, Marked: true, watch: true}
}
