package main

import (
	"fmt"
	"strings"

	"ichor.maesh.dev/internal/change"
)

// printBase prints what the change was compared with.
func (a *app) printBase(base *change.Base) {
	if base == nil {
		fmt.Fprintln(a.err, "there was no base to compare with, so only what one revision can show was checked; --base REVISION judges the change too")
		return
	}
	rest := ""
	switch {
	case base.Head.Commit == base.Tip.Commit:
		rest = "; that is what is checked out, so only what isn't committed was judged as a change"
	case base.Fork.Commit != base.Tip.Commit:
		rest = fmt.Sprintf("; the branch left it at %.12s, and what changed there since is counted in", base.Fork.Commit)
	}
	fmt.Fprintf(a.err, "compared with %s (%.12s)%s%s\n", a.clean(base.Name), base.Tip.Commit, base.Origin, rest)
}

// printAround lists the directories that were read in addition to the requested one.
func (a *app) printAround(repo *change.Repository) {
	if len(repo.Around) > 0 {
		fmt.Fprintf(a.err, "read as well, because what stands there speaks of %s too: %s\n", a.clean(repo.Roots[0]), a.clean(strings.Join(repo.Around, ", ")))
	}
}
