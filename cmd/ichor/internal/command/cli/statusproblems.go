package cli

import (
	"fmt"
	"io"

	"ichor.maesh.dev/cmd/ichor/internal/operate/explain"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/report/status"
)

// mostProblems is how many problems the text shows. The JSON has all.
const mostProblems = 10

// PrintProblems prints each problem with its cause and remedy, worst first.
func (a *App) PrintProblems(c status.ClusterStatus) {
	roots := c.Roots()
	printer := a.Printer(a.Out, "    ")
	for _, p := range roots[:min(len(roots), mostProblems)] {
		since := ""
		if p.Since != "" {
			since = ", since " + p.Since
		}
		fmt.Fprintf(a.Out, "\n  %s: %s (%s)%s\n", p.Severity, a.Clean(p.Title), a.Clean(p.Reason), a.Clean(since))
		printer.Cause(&c, p)
		printer.Remedies(p.Remedies)
	}
	if more := len(roots) - mostProblems; more > 0 {
		fmt.Fprintf(a.Out, "\n  %s not shown; see 'ichor status -o json'\n", plural.Count(more, "more problem"))
	}
}

// Printer returns a printer of problems and their remedies.
func (a *App) Printer(out io.Writer, indent string) explain.Printer {
	return explain.Printer{Out: out, Indent: indent, Amend: a.withTypedFlags, Verbose: a.Verbose}
}

// renderer completes the remedies of an error, which belong to no status.
func (a *App) renderer() remedy.Renderer {
	if a.BranchIsProtected {
		return remedy.Renderer{ReviewBranch: a.ReviewBranch()}
	}
	return remedy.Renderer{}
}

// ReviewBranch returns a new name for a branch that advice pushes instead of a protected one.
func (a *App) ReviewBranch() string { return a.Clock.Now().Format("fix-20060102-150405") }
