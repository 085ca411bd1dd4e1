package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/screen"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/statefile"
)

// historyRow is one line of 'ichor history'.
type historyRow struct {
	Cluster string `json:"cluster"`
	// Type is commit, upgrade, revert (of a manual change) or operation.
	Type string `json:"type"`
	// Name is a commit's hash, an operation's name or a revert's machines. Summary is the subject,
	// the versions, the action or the fields.
	Name    string `json:"name"`
	Summary string `json:"summary"`
	Author  string `json:"author,omitempty"`
	// Outcome is the result of a commit or upgrade, or the phase of an operation.
	Outcome    string    `json:"outcome"`
	Reason     string    `json:"reason,omitempty"`
	Message    string    `json:"message,omitempty"`
	StartedAt  time.Time `json:"startedAt"`
	FinishedAt time.Time `json:"finishedAt,omitzero"`
	// Hold is nil unless the workloads have held the commit.
	Hold *statefile.Hold `json:"hold,omitempty"`
}

func (a *app) historyCommand() *cobra.Command {
	f, limit := &statusFlags{history: true}, 0
	cmd := &cobra.Command{
		Use:   "history --state URL [CLUSTER...]",
		Short: "List commits, upgrades and operations with their outcomes",
		Long: `Lists the commits that affected each cluster, its upgrades, its operations and the manual changes that
were undone, newest first. The agent keeps the last 100 commits and upgrades of a cluster.`,
		Example: "  ichor history --state s3://ichor/prod\n  ichor history prod -o json",
		RunE: func(cmd *cobra.Command, args []string) error {
			f.paths = a.paths
			status, err := f.read(cmd.Context(), args, a.clock.Now)
			if err != nil {
				return err
			}
			rows := historyRows(status)
			if limit > 0 {
				rows = rows[:min(len(rows), limit)]
			}
			if f.output == "json" {
				return reconcile.WriteJSON(a.out, map[string][]historyRow{"history": rows})
			}
			return a.printHistory(rows)
		},
	}
	f.state.add(cmd)
	flags := cmd.Flags()
	addOutput(flags, &f.output, "table", "json")
	flags.IntVar(&limit, "limit", 30, "show at most this many entries; 0 shows all")
	flags.StringVar(&f.fleet, "fleet", ".", "checkout of the fleet repository")
	return cmd
}

func historyRows(status *reconcile.Status) []historyRow {
	rows := []historyRow{}
	parse := func(text string) time.Time { at, _ := time.Parse(time.RFC3339, text); return at }
	for _, c := range status.Clusters {
		for _, e := range c.History {
			row := historyRow{c.Name, "commit", e.Hash, e.Subject, e.Author, string(e.Result), e.Reason, e.Message, e.StartedAt.Truncate(time.Second), e.FinishedAt.Truncate(time.Second), e.Hold}
			if e.Upgrade != "" {
				row.Type, row.Summary = "upgrade", e.Upgrade
			}
			rows = append(rows, row)
		}
		for _, e := range c.Reverts {
			rows = append(rows, historyRow{Cluster: c.Name, Type: "revert", Name: e.Machines, Summary: "manual change to " + e.Fields, Outcome: string(e.Result),
				StartedAt: e.StartedAt.Truncate(time.Second), FinishedAt: e.FinishedAt.Truncate(time.Second)})
		}
		for _, op := range c.Operations {
			summary := strings.Join(strings.Fields(op.Kind+" "+op.Action+" "+op.Target), " ")
			signer, _, _ := strings.Cut(op.Signer, " (")
			rows = append(rows, historyRow{c.Name, "operation", op.Name, summary, signer, op.Phase, "", op.Message, parse(cmp.Or(op.StartedAt, op.FirstSeen)), parse(op.FinishedAt), nil})
		}
	}
	slices.SortStableFunc(rows, func(a, b historyRow) int { return a.StartedAt.Compare(b.StartedAt) })
	slices.Reverse(rows)
	return rows
}

func (a *app) printHistory(rows []historyRow) error {
	started, layout := "STARTED", time.RFC3339
	compact := screen.Columns(a.out) > 0 && !a.verbose
	if compact {
		started, layout = "STARTED (UTC)", "Jan 02 15:04"
	}
	optional := []string{"DURATION", "TYPE", "AUTHOR", started}
	if !slices.ContainsFunc(rows, func(row historyRow) bool { return row.Cluster != rows[0].Cluster }) {
		optional = slices.Insert(optional, 0, "CLUSTER")
	}
	table := a.table(optional...)
	fmt.Fprintln(table, started+"\tCLUSTER\tTYPE\tNAME\tOUTCOME\tDURATION\tAUTHOR\tSUMMARY")
	for _, row := range rows {
		name, outcome, duration := row.Name, row.Outcome, "-"
		switch row.Type {
		case "commit", "upgrade":
			name = shortCommit(name)
		case "revert":
			name = plural.List(strings.Split(name, ", "), 3)
		}
		reason := row.Reason
		if reason == "" && row.Hold != nil {
			reason = "held"
		}
		switch {
		case reason == "":
		case compact: // Only the last column can wrap.
			row.Summary = "(" + reason + ") " + row.Summary
		default:
			outcome += " (" + reason + ")"
		}
		if !row.FinishedAt.IsZero() {
			duration = row.FinishedAt.Sub(row.StartedAt).String()
		}
		cells := []string{row.StartedAt.UTC().Format(layout), row.Cluster, row.Type, name, outcome, duration, cmp.Or(row.Author, "-"), row.Summary}
		fmt.Fprintln(table, strings.Join(xslices.Map(cells, a.clean), "\t"))
	}
	if err := table.Flush(); err != nil {
		return err
	}
	a.printHistoryNotes(rows)
	return nil
}

// printHistoryNotes prints the holds, and what each success has accepted or left in doubt.
func (a *app) printHistoryNotes(rows []historyRow) {
	gap := "\n"
	note := func(row historyRow, text string) {
		fmt.Fprintf(a.out, "%s%s: %s\n", gap, shortCommit(row.Name), a.clean(text))
		gap = ""
	}
	for _, row := range rows {
		if row.Hold != nil {
			note(row, row.Hold.String())
		}
		if row.Type == "commit" && row.Outcome == string(statefile.ResultSuccess) && row.Message != "" {
			note(row, row.Message)
		}
	}
}
