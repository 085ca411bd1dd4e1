package statuscmd

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/screen"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/statefile/clusterstate"
)

const (
	// maxAuthor bounds the column AUTHOR on a terminal.
	maxAuthor = 16
	// besideName is the width that OUTCOME and a wrapped SUMMARY need, and minName that of a commit.
	besideName = 40
	minName    = 12
)

func PrintHistory(a *cli.App, rows []historyRow) error {
	onTerminal := screen.Columns(a.Out) > 0
	if a.Verbose && onTerminal {
		printHistoryDetails(a, rows)
		return nil
	}
	several := slices.ContainsFunc(rows, func(row historyRow) bool { return row.Cluster != rows[0].Cluster })
	header, cellsOf := "STARTED\tCLUSTER\tTYPE\tNAME\tOUTCOME\tDURATION\tLANDED\tAUTHOR\tSUMMARY", historyRow.wideCells
	if onTerminal {
		width := nameWidth(screen.Columns(a.Out), rows, several)
		header = "STARTED (UTC)\tCLUSTER\tTYPE\tNAME\tOUTCOME\tDURATION\tAUTHOR\tSUMMARY"
		cellsOf = func(row historyRow) []string { return row.narrowCells(width) }
	}
	optional := []string{"DURATION", "TYPE", "AUTHOR", "STARTED (UTC)"}
	if !several {
		optional = slices.Insert(optional, 0, "CLUSTER")
	}
	table := a.Table(optional...)
	fmt.Fprintln(table, header)
	for _, row := range rows {
		fmt.Fprintln(table, strings.Join(xslices.Map(cellsOf(row), a.Clean), "\t"))
	}
	if err := table.Flush(); err != nil {
		return err
	}
	gap := "\n"
	for _, row := range rows {
		ofCluster := func(line string) string { return row.Cluster + ": " + line }
		notes := row.notes()
		if several {
			notes = xslices.Map(notes, ofCluster)
		}
		if a.Verbose && row.Type == "commit" {
			notes = append(notes, xslices.Map(row.Changes.Lines(), ofCluster)...)
		}
		for _, note := range notes {
			fmt.Fprintf(a.Out, "%s%s: %s\n", gap, ShortCommit(row.Name), a.Clean(note))
			gap = ""
		}
	}
	return nil
}

// nameWidth returns the room that the other required columns leave for NAME on a terminal.
func nameWidth(columns int, rows []historyRow, withCluster bool) int {
	room := columns - besideName
	if withCluster {
		longest := slices.Max(xslices.Map(rows, func(row historyRow) int { return len(row.Cluster) }))
		room -= max(longest, len("CLUSTER")) + 2
	}
	return max(room, minName)
}

// wideCells returns the cells for a pipe.
func (row historyRow) wideCells() []string {
	landed := "-"
	if !row.LandedAt.IsZero() {
		landed = row.LandedAt.UTC().Format(time.RFC3339)
	}
	return []string{
		row.StartedAt.UTC().Format(time.RFC3339), row.Cluster, row.Type, row.shortName(), row.outcomeWithReason(), row.duration(), landed,
		cmp.Or(row.Author, "-"), cmp.Or(row.title, row.Summary),
	}
}

// narrowCells returns the cells for a terminal, on which the outcome says when the change landed.
func (row historyRow) narrowCells(maxName int) []string {
	started, landed := row.StartedAt.UTC(), row.LandedAt.UTC()
	outcome := cmp.Or(row.verdict, row.Outcome)
	switch {
	case landed.IsZero():
	case landed.Format(time.DateOnly) == started.Format(time.DateOnly):
		outcome += landed.Format(" 15:04")
	default:
		outcome += landed.Format(" Jan 02")
	}
	summary := cmp.Or(row.title, row.Summary)
	if reason := row.shownReason(); reason != "" { // Only the last column can wrap.
		summary = "(" + reason + ") " + summary
	}
	return []string{
		started.Format("Jan 02 15:04"), row.Cluster, row.Type, printable.Shorten(row.shortName(), maxName), outcome, row.duration(),
		printable.Truncate(cmp.Or(row.Author, "-"), maxAuthor), summary,
	}
}

// printHistoryDetails prints a paragraph for each row, as 'git log' does.
func printHistoryDetails(a *cli.App, rows []historyRow) {
	for n, row := range rows {
		if n > 0 {
			fmt.Fprintln(a.Out)
		}
		fmt.Fprintf(a.Out, "%s: %s %s: %s\n", a.Clean(row.Cluster), row.Type, a.Clean(row.shortName()), a.Clean(cmp.Or(row.title, row.Summary)))
		lines := []string{"author: " + cmp.Or(row.Author, "-"), "outcome: " + row.outcomeWithReason(), "started: " + row.StartedAt.UTC().Format(time.RFC3339)}
		switch {
		case !row.LandedAt.IsZero():
			lines = append(lines, "landed: "+row.LandedAt.UTC().Format(time.RFC3339))
		case !row.FinishedAt.IsZero():
			lines = append(lines, "ended: "+row.FinishedAt.UTC().Format(time.RFC3339))
		}
		for _, line := range slices.Concat(lines, row.notes(), row.Changes.Lines()) {
			fmt.Fprintf(a.Out, "  %s\n", a.Clean(line))
		}
	}
}

func (row historyRow) shortName() string {
	switch row.Type {
	case "commit", "upgrade":
		return ShortCommit(row.Name)
	case "revert":
		return plural.List(strings.Split(row.Name, ", "), 3)
	}
	return row.Name
}

// shownReason returns what the outcome does not say, or "".
func (row historyRow) shownReason() string {
	switch {
	case row.Reason != "" && row.Reason != clusterstate.ReasonReverted:
		return row.Reason
	case row.Hold != nil:
		return "held"
	}
	return ""
}

func (row historyRow) outcomeWithReason() string {
	outcome := cmp.Or(row.verdict, row.Outcome)
	if reason := row.shownReason(); reason != "" {
		return outcome + " (" + reason + ")"
	}
	return outcome
}

func (row historyRow) duration() string {
	end := row.LandedAt
	if end.IsZero() {
		end = row.FinishedAt
	}
	if end.IsZero() {
		return "-"
	}
	return end.Sub(row.StartedAt).String()
}

// notes returns the hold, and what a success has accepted or left in doubt.
func (row historyRow) notes() (notes []string) {
	if row.Hold != nil {
		notes = append(notes, row.Hold.String())
	}
	if row.Type == "commit" && row.Outcome == string(clusterstate.ResultSuccess) && row.Message != "" {
		notes = append(notes, row.Message)
	}
	return notes
}
