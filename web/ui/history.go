package ui

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/internal/text/duration"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/clusterstate"
)

const changesPerPage = 25

type historyView struct {
	Filter  filter
	Rows    []changeRow
	Pager   pager
	Problem string
}

// changeRow is a commit, an upgrade or the revert of a manual change.
type changeRow struct {
	clusterstate.HistoryEntry
	Status   badge
	At       instant
	Duration string
	// LandedAt is nil unless the change has taken effect.
	LandedAt *instant
	// Note describes the hold, or else the outcome.
	Note string
}

var verdictBadges = map[string]badge{
	"success": {"Succeeded", toneOK}, "landed": {"Landed", toneOK}, "failure": {"Failed", toneBad},
	"superseded": {"Superseded", toneIdle}, "reverted": {"Reverted", toneIdle}, "observed": {"Observed", toneIdle},
}

func (s *Site) historyPage(p *page, r *http.Request, c *status.ClusterStatus) {
	v := historyView{Filter: filter{"Filter history", r.URL.Query().Get("q")}}
	entries, err := s.History(r.Context(), c.Name)
	if err != nil {
		v.Problem = err.Error()
	}
	for _, e := range slices.Backward(entries) {
		if row := newChangeRow(e, p.now); v.Filter.matches(e.Hash, e.Subject, e.Author, row.Kind(), e.Upgrade, e.Machines, e.Fields, row.Status.Text, e.Reason, strings.Join(e.Changes.Lines(), "\n")) {
			v.Rows = append(v.Rows, row)
		}
	}
	v.Rows, v.Pager = paginate(v.Rows, changesPerPage, r.URL.Query(), "page")
	p.Tab = "history"
	p.show("history", "History · "+c.Name, v)
}

func newChangeRow(e clusterstate.HistoryEntry, now time.Time) changeRow {
	row := changeRow{HistoryEntry: e, Status: badge{"Pending", toneBusy}, At: instantOf(e.StartedAt, now)}
	if b, ended := verdictBadges[e.Verdict()]; ended {
		row.Status = b
	}
	if e.Reason == "RevisionRefused" {
		row.Status.Text = "Refused"
	}
	if e.WasPassedOver() {
		row.Status.Text = "Not checked"
	}
	row.Note = e.Message
	if e.Hold != nil {
		row.Note = capitalize(e.Hold.String()) // The message of a failure has remedies, which may no longer apply.
	}
	if e.Hold != nil && (e.Verdict() == "pending" || e.Verdict() == "superseded") {
		row.Status = badge{"Held", toneWarn}
	}
	end := e.FinishedAt
	if landed := e.Landed(); !landed.IsZero() {
		end = landed
		row.LandedAt = new(instantOf(landed, now))
	}
	if !end.IsZero() {
		row.Duration = duration.Age(end.Sub(e.StartedAt))
	}
	return row
}

// Kind is Commit, Upgrade or Revert.
func (r changeRow) Kind() string {
	switch {
	case r.Upgrade != "":
		return "Upgrade"
	case r.Machines != "":
		return "Revert"
	}
	return "Commit"
}
