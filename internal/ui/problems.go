package ui

import (
	"slices"
	"time"

	"ichor.maesh.dev/reconcile"
)

// problemsPerPage is how many problems a cluster's page shows. The API has all.
const problemsPerPage = 20

type problemRow struct {
	reconcile.Problem
	Tone  tone
	Start instant
}

// ownAlerts are the reasons for which the page has a more detailed alert.
var ownAlerts = []string{"Unknown", "ControlPlaneOverCap"}

// problemRows returns the worst problems, and how many more there are.
func problemRows(c *reconcile.ClusterStatus, now time.Time) (rows []problemRow, more int) {
	for _, p := range c.Problems {
		switch {
		case slices.Contains(ownAlerts, p.Reason), p.Reason == "RevisionRefused" && c.Revision.Refused != nil:
		case len(rows) == problemsPerPage:
			more++
		default:
			// A name that Git could not declare must not reach a command that someone copies.
			if !ValidName(c.Name) || slices.ContainsFunc(p.Machines, func(name string) bool { return !ValidName(name) }) {
				p.Remedy = ""
			}
			rows = append(rows, problemRow{p, problemBadge(p).Tone, parseInstant(p.Since, now)})
		}
	}
	return rows, more
}
