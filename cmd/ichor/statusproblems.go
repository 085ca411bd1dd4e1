package main

import (
	"fmt"

	"ichor.maesh.dev/internal/plural"
	"ichor.maesh.dev/reconcile"
)

// mostProblems is how many problems the text shows. The JSON has all.
const mostProblems = 10

// printProblems prints each problem with its cause and remedy, worst first.
func (a *app) printProblems(c reconcile.ClusterStatus) {
	for _, p := range c.Problems[:min(len(c.Problems), mostProblems)] {
		since := ""
		if p.Since != "" {
			since = ", since " + p.Since
		}
		fmt.Fprintf(a.out, "\n  %s: %s (%s)%s\n", p.Severity, a.clean(p.Title), a.clean(p.Reason), a.clean(since))
		causes := []string{p.Cause}
		if r := c.Revision.Refused; r != nil && p.Reason == "RevisionRefused" {
			fmt.Fprintf(a.out, "    the cluster stays on %s\n", shortCommit(c.Revision.Applied))
			causes = r.Findings
		}
		for _, cause := range causes {
			fmt.Fprintf(a.out, "    cause: %s\n", a.clean(cause))
		}
		fmt.Fprintf(a.out, "    remedy: %s\n", a.clean(p.Remedy))
	}
	if more := len(c.Problems) - mostProblems; more > 0 {
		fmt.Fprintf(a.out, "\n  %s not shown; see 'ichor status -o json'\n", plural.Count(more, "more problem"))
	}
}
