package validatecmd

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/change"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
)

// printBase prints what the change was compared with.
func printBase(a *cli.App, base *change.Base) {
	if base == nil {
		fmt.Fprintln(a.Err, "no base revision, so change rules were skipped; set --base REVISION to check them")
		return
	}
	rest := ""
	switch {
	case base.Head.Commit == base.Tip.Commit:
		rest = "; checked uncommitted changes only"
	case base.Fork.Commit != base.Tip.Commit:
		rest = fmt.Sprintf("; the branch forked at %.12s, and later changes to the base are included", base.Fork.Commit)
	}
	fmt.Fprintf(a.Err, "compared with %s (%.12s)%s%s\n", a.Clean(base.Name), base.Tip.Commit, base.Origin, rest)
	for _, name := range slices.Sorted(maps.Keys(base.Moved)) {
		fmt.Fprintf(a.Err, "%s has moved; the base declares it in %s\n", a.Clean(name), a.Clean(base.Moved[name]))
	}
	if len(base.Moved) > 0 {
		fmt.Fprintln(a.Err, "after the merge, update the agent's --path, the saved path, .ichorteam and the CI workflow")
	}
}

// printAround lists the directories that were read in addition to the requested one.
func printAround(a *cli.App, repo *change.Repository) {
	if len(repo.Around) > 0 {
		fmt.Fprintf(a.Err, "also read these directories, which refer to %s: %s\n", a.Clean(strings.Join(repo.Roots, ", ")), a.Clean(strings.Join(repo.Around, ", ")))
	}
}
