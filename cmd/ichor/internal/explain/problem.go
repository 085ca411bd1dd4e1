// Package explain prints problems and their remedies at a terminal.
package explain

import (
	"cmp"
	"fmt"
	"io"
	"time"

	"ichor.maesh.dev/internal/remedy"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/internal/text/screen"
	"ichor.maesh.dev/internal/xslices"
	"ichor.maesh.dev/reconcile"
)

// Printer writes indented lines without control characters.
type Printer struct {
	Out    io.Writer
	Indent string
	// Amend, if set, adds what a command needs in order to work where the current one did.
	Amend func(remedy.Step) remedy.Step
	// ReviewBranch, if set, is the branch that remedies push, because the watched one is protected.
	ReviewBranch string
}

// mostTitles is how many related problems a line names.
const mostTitles = 5

func (p Printer) text(format string, args ...any) {
	fmt.Fprintln(p.Out, p.Indent+printable.Text(fmt.Sprintf(format, args...)))
}

// verbatim prints a line that is never wrapped, so that a command can be pasted.
func (p Printer) verbatim(line string) {
	fmt.Fprintln(screen.Verbatim(p.Out), p.Indent+"    "+printable.Text(line))
}

// Cause prints why a problem exists, and names the problems that follow from it.
func (p Printer) Cause(c *reconcile.ClusterStatus, problem reconcile.Problem) {
	causes := []string{problem.Cause}
	if refused := c.Revision.Refused; refused != nil && problem.Reason == "RevisionRefused" {
		p.text("the cluster stays on %.12s", cmp.Or(c.Revision.Applied, "(none)"))
		if len(refused.Findings) > 1 {
			causes = refused.Findings
		}
	}
	for _, cause := range causes {
		p.text("cause: %s", cause)
	}
	if left := problem.TimeLeft(time.Now()); left > 0 {
		p.text("times out in %s", left)
	}
	if problem.ID != "" {
		p.titles("also", c.Consequences(problem.ID))
	}
}

func (p Printer) titles(label string, problems []reconcile.Problem) {
	if len(problems) > 0 {
		p.text("%s: %s", label, plural.Clauses(xslices.Map(problems, func(p reconcile.Problem) string { return p.Title }), mostTitles))
	}
}

// Remedies prints alternatives, with each command on a line of its own.
func (p Printer) Remedies(remedies []remedy.Remedy) {
	label := "remedy: "
	for _, r := range remedies {
		if p.ReviewBranch != "" {
			r = r.ThroughReview(p.ReviewBranch)
		}
		if p.Amend != nil {
			r.Steps = xslices.Map(r.Steps, p.Amend)
		}
		for _, part := range r.Parts() {
			if len(part.Commands) > 0 {
				part.Text += ":"
			}
			p.text("%s%s", label, part.Text)
			for _, command := range part.Commands {
				p.verbatim(command)
			}
			label = "  "
		}
		label = "or: "
	}
}
