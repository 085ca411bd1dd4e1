// Package explain prints problems and their remedies at a terminal.
package explain

import (
	"cmp"
	"fmt"
	"io"
	"regexp"
	"time"

	"ichor.maesh.dev/cmd/ichor/internal/screen"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/report/status"
)

// Printer writes indented lines without control characters.
type Printer struct {
	Out    io.Writer
	Indent string
	// Amend, if set, adds what a command needs in order to work where the current one did.
	Amend func(remedy.Step) remedy.Step
	// Verbose adds the pods that fail, the settings that have changed, and the digests of images.
	Verbose bool
}

// imageDigest matches the digest that follows the name of an image.
var imageDigest = regexp.MustCompile(` \(sha256:[0-9a-f]{64}\)`)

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
func (p Printer) Cause(c *status.ClusterStatus, problem status.Problem) {
	causes := []string{problem.Cause}
	if refused := c.Revision.Refused; refused != nil && problem.Reason == "RevisionRefused" {
		p.text("the cluster stays on %.12s", cmp.Or(c.Revision.Applied, "(none)"))
		if len(refused.Findings) > 1 {
			causes = refused.Findings
		}
	}
	for _, cause := range causes {
		if !p.Verbose {
			cause = imageDigest.ReplaceAllString(cause, "")
		}
		p.text("cause: %s", cause)
	}
	if p.Verbose {
		p.details(problem)
	}
	switch left := problem.TimeLeft(time.Now()); {
	case left == 0:
	case problem.AtDeadline == "":
		p.text("times out in %s", left)
	default:
		p.text("times out in %s: %s", left, problem.AtDeadline)
	}
	if problem.ID != "" {
		p.titles("also", c.Consequences(problem.ID))
	}
}

func (p Printer) titles(label string, problems []status.Problem) {
	if len(problems) > 0 {
		p.text("%s: %s", label, plural.Clauses(xslices.Map(problems, func(p status.Problem) string { return p.Title }), mostTitles))
	}
}

func (p Printer) details(problem status.Problem) {
	for _, w := range problem.Workloads {
		for _, pod := range w.Pods {
			p.text("pod %s on %s: %s", pod.Name, cmp.Or(pod.Machine, "no machine"), cmp.Or(pod.Cause, "not ready"))
		}
	}
	if changed := problem.Changed; changed != nil {
		for _, setting := range changed.Settings {
			p.text("changed on %s: %s", changed.Machine, setting)
		}
		if changed.More > 0 {
			p.text("changed on %s: %d more", changed.Machine, changed.More)
		}
	}
}

// Remedies prints complete alternatives, with each command on a line of its own.
func (p Printer) Remedies(remedies []remedy.Remedy) {
	choices := remedy.ChoicesOf(remedies)
	p.remedy("", choices.Before)
	label := "remedy: "
	for _, r := range choices.Remedies {
		p.remedy(label, r)
		label = "or: "
	}
	p.remedy("", choices.After)
}

func (p Printer) remedy(label string, r remedy.Remedy) {
	if len(r.Steps) == 0 {
		return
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
}
