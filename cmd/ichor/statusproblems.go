package main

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

// printProblems prints each problem with its cause and remedy, worst first.
func (a *app) printProblems(c status.ClusterStatus) {
	roots := c.Roots()
	printer := a.printer(a.out, "    ")
	for _, p := range roots[:min(len(roots), mostProblems)] {
		since := ""
		if p.Since != "" {
			since = ", since " + p.Since
		}
		fmt.Fprintf(a.out, "\n  %s: %s (%s)%s\n", p.Severity, a.clean(p.Title), a.clean(p.Reason), a.clean(since))
		printer.Cause(&c, p)
		printer.Remedies(p.Remedies)
	}
	if more := len(roots) - mostProblems; more > 0 {
		fmt.Fprintf(a.out, "\n  %s not shown; see 'ichor status -o json'\n", plural.Count(more, "more problem"))
	}
}

// printer returns a printer of problems and their remedies.
func (a *app) printer(out io.Writer, indent string) explain.Printer {
	return explain.Printer{Out: out, Indent: indent, Amend: a.withTypedFlags, Verbose: a.verbose}
}

// renderer completes the remedies of an error, which belong to no status.
func (a *app) renderer() remedy.Renderer {
	if a.branchIsProtected {
		return remedy.Renderer{ReviewBranch: a.reviewBranch()}
	}
	return remedy.Renderer{}
}

// reviewBranch returns a new name for a branch that advice pushes instead of a protected one.
func (a *app) reviewBranch() string { return a.clock.Now().Format("fix-20060102-150405") }
