package intake

import (
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Git gives an operation to every state, but only the state that ran it has a record of that. An
// operation therefore belongs to one state: the one that it names, or else the one whose ID the
// control planes carry. Every other state skips it.

// leftToAnotherState returns why an operation does not belong to this state, or diag.None.
func leftToAnotherState(d *steps.Decision, spec schema.OperationSpec, digest string) diag.Message {
	if spec.StateID != "" {
		if spec.StateID == d.In.Mark {
			return diag.None
		}
		return diag.Newf("skipped because it was signed for state ID %s, and ours is %s; that state can still run it, unless you delete its file", spec.StateID, d.In.Mark)
	}
	if inInbox(d, digest) { // No other state reads this inbox.
		return diag.None
	}
	if named := ops.NamedOperation(d.Next, spec); named != nil && !named.Phase.Over() {
		return diag.None // It can only pause, resume or cancel this state's own work.
	}
	if name := ownedElsewhere(d, spec); name != "" && !handsOverToAgent(d, spec) {
		return diag.Newf("skipped because %s names another Ichor instance (state ID %s), which may run it; "+
			"to run it here, delete its file, sign it again and pass --state", name, d.In.Seen[name].Config.Owner)
	}
	if spec.CreatedAt.Before(d.Next.TakenOver.Truncate(time.Second)) { // Files have whole seconds.
		return diag.Newf("skipped because it was signed before this state took over from another one at %s, so it may have run already; "+
			"to run it here, sign it again", d.Next.TakenOver.Format(time.RFC3339))
	}
	return diag.None
}

// inInbox reports whether an operation was delivered to this state's inbox.
func inInbox(d *steps.Decision, digest string) bool {
	if op := core.OperationOf(d.Next, digest); op != nil && op.Source == core.SourceInbox {
		return true
	}
	return slices.ContainsFunc(d.In.Operations.Files, func(f core.Submitted) bool {
		return f.Source == core.SourceInbox && f.Digest == digest
	})
}

// ownedElsewhere returns a control plane, or a machine that the operation adopts, that names another state.
func ownedElsewhere(d *steps.Decision, spec schema.OperationSpec) string {
	for _, m := range d.In.Cluster.Machines {
		name := m.Metadata.Name
		adopted := spec.AdoptCluster != nil || spec.Adopt != nil && spec.Adopt.MachineRef.Name == name
		if (core.IsControlPlane(m) || adopted) && ops.NamesAnotherState(d, m) {
			return name
		}
	}
	return ""
}

// handsOverToAgent reports whether an adoption that names no state gives the cluster to an agent. Its signer
// may be unable to read the agent's state. An agent that has lost a machine must be named to take it back.
func handsOverToAgent(d *steps.Decision, spec schema.OperationSpec) bool {
	if !spec.Kind.IsAdoption() || d.In.Operations.WithoutAgent {
		return false
	}
	for name, memory := range d.Next.Machines {
		seen, _ := d.In.Observed(name)
		if memory.Managed && !core.Marked(d.In, memory, seen.Config.Owner) {
			return false
		}
	}
	return true
}

// TrackOwnership records what leftToAnotherState and the signing commands need to know of a change of hands.
func TrackOwnership(d *steps.Decision) {
	for _, m := range d.In.Cluster.Machines {
		name := m.Metadata.Name
		memory := d.Next.Machines[name]
		if d.Next.StateID != "" || ops.NamesAnotherState(d, m) || memory.Standing == clusterstate.StandingAdopting {
			d.Next.StateID = d.In.Mark
		}
		// TakenFrom is set by the adoption, and cleared once the machine has this state's ID.
		changed := memory.TakenFrom != d.In.Record(name).TakenFrom
		if changed && (memory.TakenFrom != "" || core.IsControlPlane(m)) {
			d.Next.TakenOver = d.In.Timestamp()
		}
	}
}

// skipNewFiles skips the new files of another state without verifying them, because that state may
// have other signers. Anyone who can push could fill the state that way, so files beyond MaxRefused
// are verified first, and skipUnstarted ends those that are accepted.
func skipNewFiles(d *steps.Decision) {
	room := ops.MaxRefused
	for _, op := range d.Next.Operations {
		if op.Phase == clusterstate.OperationSkipped {
			room--
		}
	}
	for _, f := range d.In.Operations.Files {
		if room <= 0 {
			return
		}
		if f.Spec == nil || !isNewFile(d, f) {
			continue
		}
		if why := leftToAnotherState(d, *f.Spec, f.Digest); why != diag.None {
			ops.Finish(d, recordFile(d, f), clusterstate.OperationSkipped, why)
			room--
		}
	}
}

// skipUnstarted skips the accepted operations that turn out to be another state's. The machines may
// have been off when they were accepted.
func skipUnstarted(d *steps.Decision) {
	for _, op := range d.Next.Operations {
		if op.Phase.Over() || op.Once {
			continue
		}
		spec, refusal := ops.SpecOf(op)
		if refusal != nil {
			continue // Its start refuses it.
		}
		if why := leftToAnotherState(d, spec, op.Digest); why != diag.None {
			ops.Finish(d, op, clusterstate.OperationSkipped, why)
		}
	}
}

// skipExisting skips the files present when a lost state was recreated, since they may have run. It
// returns false while the file list is stale.
func skipExisting(d *steps.Decision) bool {
	given := d.In.Operations
	if given.Stale != "" {
		return false
	}
	for _, f := range given.Files {
		name := strings.TrimSuffix(fileBase(f), ".yaml")
		if given.RunExisting[name] || !isNewFile(d, f) {
			continue
		}
		ops.Finish(d, recordFile(d, f), clusterstate.OperationSkipped, diag.Newf("skipped because it existed before the state was created and may have run already; "+
			"create a new operation, or start the agent with --run-existing-operations %s before the state is created", name))
	}
	return true
}

// isNewFile reports whether a file needs a record and has none.
func isNewFile(d *steps.Decision, f core.Submitted) bool {
	return !longOver(f, ops.OperationTime(d)) && recordOfFile(d.Next, f) == nil
}
