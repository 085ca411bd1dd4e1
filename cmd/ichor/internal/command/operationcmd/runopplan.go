package operationcmd

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/reconcile/report/opplan"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/schema"
)

// runOpPlan is the plan in JSON.
type runOpPlan struct {
	Name    string               `json:"name"`
	Cluster string               `json:"cluster"`
	File    string               `json:"file"`
	Does    string               `json:"does"`
	ReadAt  string               `json:"readAt"`
	Expires string               `json:"expiresAt"`
	Plan    opplan.OperationPlan `json:"plan"`
}

// showPlan prints the plan: to standard output, unless the file itself goes there.
func (r *RunOpRun) showPlan() error {
	op := r.Draft.Operation
	if r.Flags.output == "json" {
		return status.WriteJSON(r.Out, runOpPlan{Name: op.Metadata.Name, Cluster: op.Spec.ClusterRef.Name, File: r.Draft.Path, Does: op.Spec.Summary(),
			ReadAt: r.workspace.ReadAt, Expires: op.Spec.ExpiresAt.UTC().Format("2006-01-02T15:04:05Z07:00"), Plan: r.Plan})
	}
	to := r.Out
	if r.Flags.Print {
		to = r.Err
	}
	// A restore always loses data, so its plan begins with that.
	isRestore := op.Spec.Kind == schema.OperationEtcdRestore
	if !isRestore {
		r.printHeading(to)
	}
	r.list(to, "DESTROYS PERMANENTLY:", r.Plan.Destroys, false)
	r.list(to, "Data loss:", r.Plan.Lost, false)
	if isRestore {
		r.printHeading(to)
	}
	r.list(to, "Restores:", r.Plan.Restores, false)
	steps := r.Plan.Steps
	if len(r.Plan.Outline) > 0 && !r.Verbose {
		steps = r.Plan.Outline
	}
	r.list(to, "Steps:", steps, true)
	r.list(to, "Warnings:", r.Plan.Warnings, false)
	if r.Plan.WayOut != "" {
		cli.PrintCommand(to, "If the operation is interrupted (save this):\n  %s", r.Clean(r.Plan.WayOut))
	}
	r.list(to, "Blocked:", r.Plan.Blockers, false)
	return nil
}

// printHeading prints what the operation is, and where the fleet was read.
func (r *RunOpRun) printHeading(to io.Writer) {
	for _, line := range describeOperation(r.App, r.asked(), r.Clock.Now()) {
		// The file is not signed yet, and may never be.
		if !strings.HasPrefix(line, "  digest:") {
			fmt.Fprintln(to, r.Clean(line))
		}
	}
	if r.Verbose || r.LeavesChanges() {
		fmt.Fprintf(to, "  fleet: %s\n", r.Clean(r.workspace.ReadAt))
	}
}

// asked is the operation as far as a person has said what is in it: what is only supposed is not said to be accepted before it was asked.
func (r *RunOpRun) asked() *schema.TalosOperation {
	if !r.ConfirmLocalDataLoss {
		return r.Draft.Operation
	}
	op, restore := *r.Draft.Operation, *r.Draft.Operation.Spec.EtcdRestore
	restore.LocalDataLoss = ""
	op.Spec.EtcdRestore = &restore
	return &op
}

func (r *RunOpRun) list(to io.Writer, title string, lines []string, numbered bool) {
	if !r.Verbose {
		lines = slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return slices.Contains(r.Plan.Details, line) })
	}
	if len(lines) == 0 {
		return
	}
	fmt.Fprintln(to, title)
	for n, line := range lines {
		mark := "-"
		if numbered {
			mark = fmt.Sprintf("%d.", n+1)
		}
		fmt.Fprintf(to, "  %s %s\n", mark, r.Clean(line))
	}
}
