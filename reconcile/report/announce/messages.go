package announce

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/problem/notice"
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/clusterstate"
)

// The limits keep the end of a message within what receivers accept.
const (
	maxCause  = 700
	maxListed = 12
)

// about prefixes a title with its cluster, if it has one.
func about(cluster, title string) string {
	if cluster == "" {
		return title
	}
	return cluster + ": " + title
}

// alarmMessage describes the worst of some problems, and names the others.
func alarmMessage(cluster string, opened []finding) notice.Message {
	worst := opened[0]
	m := notice.Message{Cluster: cluster, Title: about(cluster, fmt.Sprintf("%s (%s)", worst.Title, worst.Reason)), Lines: slices.Clone(worst.context)}
	switch {
	case worst.Severity == reason.Critical && worst.Degrades:
		m.Priority = notice.Urgent
	case worst.Severity >= reason.Fault:
		m.Priority = notice.High
	default:
		m.Priority = notice.Normal
	}
	if worst.episodes > 0 {
		m.Title = about(cluster, fmt.Sprintf("%s again (%s)", worst.Title, worst.Reason))
		m.Lines = append(m.Lines, fmt.Sprintf("Repeated: this is outage %d, with less than %.0f minutes between them", worst.episodes, memory.Minutes()))
	}
	root := cmp.Or(xslices.Find(opened, func(f finding) bool { return f.ID == worst.FollowsFrom }), &worst)
	m.Lines = append(m.Lines, "Cause: "+printable.Shorten(root.Cause, maxCause))
	if advice := adviceFor(root.Problem); advice != "" {
		m.Lines = append(m.Lines, "Remedy: "+advice)
	}
	var others []string
	for _, f := range opened[1:] {
		others = append(others, f.Title)
		if f.Kind == status.KindChange {
			m.Lines = append(m.Lines, f.context...)
		}
	}
	m.Lines = appendList(slices.Compact(m.Lines), "Also", others)
	return m
}

// adviceFor lays out the remedies of a problem as the status does. Those of the agent itself are only complete as text.
func adviceFor(p status.Problem) string {
	if p.Kind == status.KindAgent || len(p.Remedies) == 0 {
		return p.Remedy
	}
	return remedy.ChoicesOf(p.Remedies).Sentence()
}

// recoveryMessage describes the end of some problems. end is the zero value unless an event ended them.
func recoveryMessage(cluster string, resolved []clusterstate.TrackedProblem, end event, left []clusterstate.TrackedProblem) notice.Message {
	m := notice.Message{Cluster: cluster, Title: "Resolved: " + about(cluster, cmp.Or(end.title, resolved[0].Title)), Lines: end.lines, Priority: notice.Normal}
	was := xslices.Map(resolved, func(p clusterstate.TrackedProblem) string { return p.Title })
	m.Lines = appendList(m.Lines, "Was", was)
	open := xslices.Count(left, func(p clusterstate.TrackedProblem) bool { return p.Incident != "" && p.Ended.IsZero() })
	if open > 0 && cluster != "" {
		m.Lines = append(m.Lines, display.Text(diag.Newf("Still open: %s", plural.Count(open, "problem")).With(remedy.Run("ichor status %s", cluster))))
	}
	return m
}

func eventMessages(cluster string, events []event) (messages []notice.Message) {
	for _, e := range events {
		if !e.silent {
			messages = append(messages, notice.Message{Cluster: cluster, Title: about(cluster, e.title), Lines: e.lines, Priority: e.priority})
		}
	}
	return messages
}

func appendList(lines []string, label string, items []string) []string {
	if items = slices.Compact(items); len(items) == 0 {
		return lines
	}
	return append(lines, label+": "+plural.Clauses(items, maxListed))
}

func describeCommit(c clusterstate.Commit) string {
	return fmt.Sprintf("Commit: %s, by %s", cmp.Or(c.Subject, c.Hash), cmp.Or(c.Author, "an unknown author"))
}

func describeOperation(op status.OperationStatus) string {
	text := "Operation: " + strings.TrimSpace(cmp.Or(op.Action, op.Kind)+" "+op.Target)
	if op.Signer != "" {
		text += ", signed by " + op.Signer
	}
	return text
}
