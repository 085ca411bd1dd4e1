package ops

import (
	"cmp"
	"fmt"
	"strings"

	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/validate/reuse"
)

// targetPaused returns a message if the operation's machine is paused, or diag.None.
func targetPaused(d *steps.Decision, spec schema.OperationSpec) diag.Message {
	ref := spec.Machine()
	if ref == nil {
		return diag.None
	}
	if m := d.In.Cluster.Machine(ref.Name); m != nil {
		if reason, is := core.Paused(m.Metadata); is {
			return diag.Newf("%s is paused (%s)", ref.Name, cmp.Or(reason, "no reason given")).
				With(core.Unpause)
		}
	}
	return diag.None
}

// awaitPausedTarget holds an operation whose machine is paused. That wait has no limit, so the
// operation gives up the cluster lock for a cluster shutdown.
func awaitPausedTarget(d *steps.Decision, op *clusterstate.OperationState, why diag.Message) {
	shutdown := core.QueuedShutdown(d.Next)
	if shutdown == nil || core.LockOwner(d.Next) != op {
		op.Message = named(d.Next, op, why)
		return
	}
	Pause(d, op, diag.Newf("it gave way to the cluster shutdown %s, because %s", shutdown.Name, why.Bare()).With(core.Unpause.Then(remedy.Resume)))
}

// CheckTarget checks that the machine in the applied revision is the one that the signer saw.
func CheckTarget(d *steps.Decision, op *clusterstate.OperationState, spec schema.OperationSpec) *operation.Refusal {
	ref := spec.Machine()
	if ref == nil {
		return checkBackup(d, op, spec)
	}
	m, memory := d.In.Cluster.Machine(ref.Name), d.Next.Machines[ref.Name]
	removal := spec.Node != nil && spec.Node.Action == schema.ActionRemove
	seen, _ := d.In.Observed(ref.Name)
	if spec.Node != nil && !core.Marked(d.In, memory, seen.Config.Owner) {
		return &operation.Refusal{Reason: RefusedTargetNotManaged,
			Message: fmt.Sprintf("%s is managed by another Ichor instance (state ID %s)", ref.Name, seen.Config.Owner)}
	}
	switch {
	case m == nil && removal && memory != nil:
		if !strings.EqualFold(memory.UUID, ref.UUID) {
			return differs(ref, memory.UUID, "the state records")
		}
		return nil
	case m == nil:
		return &operation.Refusal{Reason: refusedTargetUnknown,
			Message: fmt.Sprintf("machine %s is not in the applied revision (%.12s)", ref.Name, d.In.Cluster.Commit)}
	case !strings.EqualFold(m.Spec.UUID, ref.UUID) && d.Next.Revision.Refused != nil:
		refusal := differs(ref, m.Spec.UUID, "the applied commit has")
		refusal.Message += " once the refused commit is reverted or corrected"
		return refusal
	case !strings.EqualFold(m.Spec.UUID, ref.UUID):
		return differs(ref, m.Spec.UUID, "Git declares")
	case wipesLaterInstallation(d, op, spec, m):
		return &operation.Refusal{Reason: refusedTargetDiffers,
			Message: fmt.Sprintf("the operation was created before %s was approved and installed", ref.Name)}
	case removal, spec.Node != nil && spec.Node.Reclaim != nil && spec.Node.Reclaim.Mode != schema.ReclaimRunning:
		return nil
	case !m.Spec.Approved:
		return &operation.Refusal{Reason: refusedTargetNotApproved,
			Message: fmt.Sprintf("%s is not approved", ref.Name)}
	case spec.Node != nil && op.Phase == clusterstate.OperationPending && (memory == nil || !memory.Managed):
		return &operation.Refusal{Reason: RefusedTargetNotManaged,
			Message: fmt.Sprintf("%s is not managed by this Ichor instance (%s)",
				ref.Name, d.WhyUnmanaged(ref.Name))}
	}
	return nil
}

// wipesLaterInstallation reports whether an operation would start to wipe data that is newer than its signature.
func wipesLaterInstallation(d *steps.Decision, op *clusterstate.OperationState, spec schema.OperationSpec, m *schema.TalosMachine) bool {
	if spec.Node == nil || SentCalls(op) {
		return false
	}
	if spec.Node.Action != schema.ActionRemove && spec.Node.Action != schema.ActionEtcdRejoin {
		return false // A reclaim pins what it erases.
	}
	return reuse.InstalledAfter(d.In.Record(m.Metadata.Name), m, spec.CreatedAt)
}

// checkBackup requires the backup of a pending snapshot operation to exist.
func checkBackup(d *steps.Decision, op *clusterstate.OperationState, spec schema.OperationSpec) *operation.Refusal {
	if spec.EtcdBackup == nil || op.Phase != clusterstate.OperationPending || NewSituation(d, op, spec).backup() != nil {
		return nil
	}
	return &operation.Refusal{Reason: refusedTargetUnknown,
		Message: fmt.Sprintf("TalosEtcdBackup %s is not in the applied revision (%.12s), or backups are disabled on this agent; "+
			"create a new operation once the backup is active", spec.EtcdBackup.BackupRef.Name, d.In.Cluster.Commit)}
}

func differs(ref *schema.MachineRef, uuid, who string) *operation.Refusal {
	return &operation.Refusal{Reason: refusedTargetDiffers,
		Message: fmt.Sprintf("the operation was signed for %s with UUID %s, but %s UUID %s for %s",
			ref.Name, ref.UUID, who, cmp.Or(uuid, "(none)"), ref.Name)}
}
