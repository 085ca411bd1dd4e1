package plan

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/intake"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/reconcile/forecast"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/contract"
)

// Submissions is what a live plan needs, besides Git and the state, to forecast operations.
type Submissions struct {
	// Signers is nil if none are configured, so that every operation is refused.
	Signers *operation.AllowedSigners
	Inbox   []statefile.InboxFile
	// RunExisting is as in reconcile.Config.
	RunExisting []string
	// Refused is what the previous run of the same commit needed and had not listed.
	Refused []contract.Disruption
	// Git, if set, supplies the operation files instead of the proposed fleet.
	Git *schema.Fleet
	// Only, if set, are the digests of the files to run. Other new files are left for a later run.
	Only []string
}

// loadSubmissions gives the forecast the operation files that a run would find.
func (c *clusterPlan) loadSubmissions(ctx context.Context, in *core.Input) error {
	read := c.options.Look.Submissions
	if read == nil {
		return nil
	}
	found, err := read(ctx, c.name)
	if err != nil {
		return fmt.Errorf("cannot read the operations of %s: %w", c.name, err)
	}
	known := &core.Operations{Signers: found.Signers, Problem: "no signers are configured; set --allowed-signers FILE", Commit: in.Cluster.Commit, Nonce: "plan",
		Files: intake.FilesInGit(cmp.Or(found.Git, c.change.Proposed), c.change.Problems, c.name, in.Cluster.Object.Spec.ID), Gone: map[string]bool{}, RunExisting: map[string]bool{}}
	known.WithoutAgent = c.options.Look.Foreground != nil
	for _, file := range found.Inbox {
		if file.Problem == "" {
			known.Files = append(known.Files, intake.FileInInbox(file))
		}
	}
	for _, name := range found.RunExisting {
		known.RunExisting[name] = true
	}
	for _, op := range in.State.Operations {
		known.Gone[core.FileLocation(op.Source, op.File)] = !slices.ContainsFunc(known.Files, func(s core.Submitted) bool {
			return s.Source == op.Source && core.FileName(s) == op.File
		})
	}
	// A new state must see every file once, to skip those that may have run before it existed.
	if found.Only != nil && in.State.OperationsFrom != "" {
		known.Files = intake.Select(known.Files, in.State, func(digest string) bool { return slices.Contains(found.Only, digest) })
	}
	in.Operations, c.refusedBefore, c.forecastsOperations = known, found.Refused, true
	return nil
}

// describeOperations lists the operations that a run would advance, and notes the new ones that it would not.
func (c *clusterPlan) describeOperations(in core.Input, f forecast.Forecast) {
	if in.Operations == nil {
		return
	}
	files := map[string]core.Submitted{}
	for _, file := range in.Operations.Files {
		files[file.Digest] = file
		c.out.Terms.Operations = append(c.out.Terms.Operations, file.Digest)
	}
	for _, op := range f.End.Next.Operations {
		before := core.FindOperation(in.State, func(o *clusterstate.OperationState) bool { return o.Digest == op.Digest && o.File == op.File })
		data := files[op.Digest].Data
		if before != nil && before.Data != "" {
			data = []byte(before.Data)
		}
		read, refusal := operation.Read(op.Name+".yaml", data)
		// One that pauses in the forecast may pass its checks in the run.
		pauses := op.Phase == clusterstate.OperationPaused && (before == nil || before.Pause != op.Pause)
		clusterIsOff := op.Phase == clusterstate.OperationShutDown && op.Shutdown != nil
		runs := slices.Contains(f.Started, op.Digest) || op.Phase == clusterstate.OperationPending || pauses || clusterIsOff
		runs = runs && refusal == nil && !op.AcceptedAt.IsZero()
		wasShutDown := before != nil && before.Phase == clusterstate.OperationShutDown
		switch {
		case runs && wasShutDown && op.Shutdown != nil:
			c.addOperation(op, read.Spec, "has shut the cluster down, and only waits until its machines are Ready again")
			c.out.Operations[len(c.out.Operations)-1].OnlyWaits = true
		case runs:
			c.listOperation(in, op, read.Spec)
		case before != nil && before.Phase != op.Phase && op.Phase == clusterstate.OperationCompleted:
			c.note("operation %s has made its calls, and is only recorded as completed", op.Name)
		case before == nil || before.Phase != op.Phase:
			c.note("operation %s does not run (%s): %s", op.Name, op.Phase, c.clean(display.Text(op.Message)))
		}
	}
}

func (c *clusterPlan) listOperation(in core.Input, op *clusterstate.OperationState, spec schema.OperationSpec) {
	sentence := spec.Summary() + "; it is signed"
	switch op.Phase {
	case clusterstate.OperationPaused:
		sentence += ", and pauses if this still holds: " + display.Text(op.Message)
	case clusterstate.OperationPending:
		sentence += ", and waits: " + display.Text(op.Message)
	}
	c.addOperation(op, spec, sentence)
	c.out.Terms.Disruptions = append(c.out.Terms.Disruptions, ops.Disruptions(in.Cluster, in.State, op, spec)...)
	if m := in.Cluster.Machine(op.Target); op.Action == schema.ActionReclaim && m != nil && m.Spec.Approved && spec.Node.Reclaim.Mode == schema.ReclaimMaintenance {
		c.mayAlso("once its disks are erased", contract.Install, op.Target)
	}
}

func (c *clusterPlan) addOperation(op *clusterstate.OperationState, spec schema.OperationSpec, sentence string) {
	c.out.Operations = append(c.out.Operations, Operation{Name: op.Name, Kind: op.Kind, Digest: op.Digest,
		Namespace: operation.Namespaces(spec, op.Override)[0], Sentence: c.clean(sentence)})
}
