package ui

import (
	"slices"
	"time"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/report/status"
)

// problemsPerPage is how many problems a cluster's page shows. The API has all.
const problemsPerPage = 20

type problemRow struct {
	status.Problem
	Tone  tone
	Start instant
	// Left is the time until its deadline, or zero.
	Left time.Duration
	// Consequences are the titles of the problems that follow from this one.
	Consequences string
}

// hasOwnAlert reports whether the page has a more detailed alert for a problem.
func hasOwnAlert(c *status.ClusterStatus, p status.Problem) bool {
	switch p.Reason {
	case "Unknown":
		return c.Freshness != nil && c.Freshness.Stale
	case "RevisionRefused":
		return c.Revision.Refused != nil
	}
	return p.Reason == "ControlPlaneOverCap"
}

// leadsWithHold reports whether the worst problem is that workloads fail. The health then says which.
func leadsWithHold(c *status.ClusterStatus) bool {
	return len(c.Problems) > 0 && len(c.Problems[0].Workloads) > 0
}

// hasProblem reports whether a problem has a reason, and so already shows its remedies.
func hasProblem(c *status.ClusterStatus, name string) bool {
	return slices.ContainsFunc(c.Problems, func(p status.Problem) bool { return p.Reason == name })
}

// machineRemedies returns what to do about a reason or condition of a machine. Those of its problem
// come first, because only they name the commits to revert.
func machineRemedies(c *status.ClusterStatus, machine string, info reason.Info, message diag.Message) []remedy.Remedy {
	for _, p := range c.Problems {
		concerns := p.Subject.Name == machine || len(p.Workloads) > 0
		if concerns && p.Reason == info.Name && ValidName(machine) {
			return slices.Clone(p.Remedies)
		}
	}
	return remediesFor(c, machine, info, message)
}

// notAmong returns the remedies that a page has yet to show.
func notAmong(shown, remedies []remedy.Remedy) []remedy.Remedy {
	return xslices.Filter(remedies, func(r remedy.Remedy) bool {
		return !slices.ContainsFunc(shown, func(earlier remedy.Remedy) bool { return remedy.Same(earlier, r) })
	})
}

// problemRows returns the worst problems, and how many more there are.
func problemRows(c *status.ClusterStatus, now time.Time) (rows []problemRow, more int) {
	for _, p := range c.Roots() {
		switch {
		case hasOwnAlert(c, p):
		case len(rows) == problemsPerPage:
			more++
		default:
			// A name that Git could not declare must not reach a command that someone copies.
			if !ValidName(c.Name) || slices.ContainsFunc(p.Machines, func(name string) bool { return !ValidName(name) }) {
				p.Remedies = nil
			}
			titles := xslices.Map(c.Consequences(p.ID), func(p status.Problem) string { return p.Title })
			rows = append(rows, problemRow{p, problemBadge(p).Tone, parseInstant(p.Since, now), p.TimeLeft(now), plural.Clauses(titles, listLimit)})
		}
	}
	return rows, more
}

// remediesFor returns what to do about the message of a machine or a backup. A name that Git could
// not declare stays a placeholder.
func remediesFor(c *status.ClusterStatus, name string, info reason.Info, message diag.Message) []remedy.Remedy {
	renderer := c.Renderer("")
	renderer.Cluster = ""
	if ValidName(c.Name) {
		renderer.Cluster = c.Name
	}
	if ValidName(name) {
		renderer.Machine = name
		renderer.Backup = name
	}
	if own := message.Remedies(); len(own) > 0 {
		return renderer.Complete(own)
	}
	return renderer.Complete(info.Remedies)
}

// onlyInspects reports whether a remedy prints what the tabs of a machine show.
func onlyInspects(r remedy.Remedy) bool {
	return len(r.Steps) == 1 && (r.Runs("ichor", "node", "logs") || r.Runs("ichor", "node", "describe"))
}

// unlessExplained returns why work has stopped, or a pointer to the problem that already says so.
func unlessExplained(c *status.ClusterStatus, stopped, machine string) string {
	explains := func(p status.Problem) bool { return p.Kind == "change" && slices.Contains(p.Machines, machine) }
	if stopped != "" && slices.ContainsFunc(c.Problems, explains) {
		return "see the problem of " + machine
	}
	return stopped
}
