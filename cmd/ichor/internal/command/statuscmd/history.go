package statuscmd

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/clusterstate"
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
	// LandedAt is when the change took effect. It is zero for an operation.
	LandedAt time.Time `json:"landedAt,omitzero"`
	// Changes is nil if they are not known.
	Changes *clusterstate.Changes `json:"changes,omitempty"`
	// Hold is nil unless the workloads have held the commit.
	Hold *clusterstate.Hold `json:"hold,omitempty"`

	// verdict and title replace Outcome and Summary in the table, unless they are empty.
	verdict, title string
}

func HistoryCommand(a *cli.App) *cobra.Command {
	f, limit, since := &StatusFlags{history: true}, 0, ""
	cmd := &cobra.Command{
		Use:   "history --state URL [CLUSTER...]",
		Short: "List commits, upgrades and operations with their outcomes",
		Long: `Lists the commits that changed each cluster's files, its upgrades, its operations and the manual changes that
were undone, newest first. --verbose adds the changed machines and settings. Times are in UTC. The agent keeps the last
100 commits and upgrades of a cluster.`,
		Example: "  ichor history --state s3://ichor/prod\n  ichor history prod --since tuesday --verbose\n  ichor history prod -o json",
		RunE: func(cmd *cobra.Command, args []string) error {
			start, err := parseSince(since, a.Clock.Now())
			if err != nil {
				return err
			}
			f.Paths = a.Paths
			current, err := f.Read(cmd.Context(), args, a.Clock.Now)
			if err != nil {
				return err
			}
			rows := slices.DeleteFunc(HistoryRows(current), func(row historyRow) bool { return row.precedes(start) })
			if limit > 0 && (since == "" || cmd.Flags().Changed("limit")) {
				rows = rows[:min(len(rows), limit)]
			}
			if f.Output == "json" {
				return status.WriteJSON(a.Out, map[string][]historyRow{"history": rows})
			}
			return PrintHistory(a, rows)
		},
	}
	f.State.Add(cmd)
	flags := cmd.Flags()
	cli.AddOutput(flags, &f.Output, "table", "json")
	flags.IntVar(&limit, "limit", 30, "show at most this many entries; 0, the default with --since, shows all")
	flags.StringVar(&since, "since", "", "show what has started, ended or landed since then, such as 36h, 2d, tuesday or 2026-11-29")
	flags.StringVar(&f.Fleet, "fleet", ".", "checkout of the fleet repository")
	return cmd
}

// precedes reports whether all that has happened to the row happened before a time.
func (row historyRow) precedes(start time.Time) bool {
	return row.StartedAt.Before(start) && row.FinishedAt.Before(start) && row.LandedAt.Before(start)
}

// HistoryRows returns the rows of all clusters, the newest first.
func HistoryRows(status *status.Status) []historyRow {
	rows := []historyRow{}
	for _, c := range status.Clusters {
		own := slices.Concat(xslices.Map(c.History, rowOfEntry), xslices.Map(c.Reverts, rowOfEntry), xslices.Map(c.Operations, rowOfOperation))
		for _, row := range own {
			row.Cluster = c.Name
			rows = append(rows, row)
		}
	}
	slices.SortStableFunc(rows, func(a, b historyRow) int { return a.StartedAt.Compare(b.StartedAt) })
	slices.Reverse(rows)
	return rows
}

func rowOfEntry(e clusterstate.HistoryEntry) historyRow {
	row := historyRow{
		Type: "commit", Name: e.Hash, Summary: e.Subject, Author: e.Author,
		Outcome: string(e.Result), Reason: e.Reason, Message: e.Message, verdict: e.Verdict(),
		StartedAt: e.StartedAt.Truncate(time.Second), FinishedAt: e.FinishedAt.Truncate(time.Second), LandedAt: e.Landed().Truncate(time.Second),
		Changes: e.Changes, Hold: e.Hold,
	}
	switch {
	case e.Upgrade != "":
		row.Type = "upgrade"
		row.Summary = e.Upgrade
		row.title = "upgrade " + e.DescribeUpgrade()
	case e.Machines != "":
		row.Type = "revert"
		row.Name = e.Machines
		row.Summary = "manual change to " + e.Fields
	}
	return row
}

func rowOfOperation(op status.OperationStatus) historyRow {
	parse := func(text string) time.Time {
		at, _ := time.Parse(time.RFC3339, text) // An empty text is the zero time.
		return at
	}
	signer, _, _ := strings.Cut(op.Signer, " (")
	return historyRow{
		Type: "operation", Name: op.Name, Summary: strings.Join(strings.Fields(op.Kind+" "+op.Action+" "+op.Target), " "), Author: signer,
		Outcome: op.Phase, Message: op.Message, StartedAt: parse(cmp.Or(op.StartedAt, op.FirstSeen)), FinishedAt: parse(op.FinishedAt),
	}
}
