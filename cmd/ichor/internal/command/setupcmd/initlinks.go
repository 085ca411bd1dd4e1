package setupcmd

import (
	"fmt"
	"os"
	"slices"

	"ichor.maesh.dev/cmd/ichor/internal/author/approval"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/schema"
)

// warnOfLinks names the links that the new files need and the contacted machines lack.
func warnOfLinks(a *cli.App, dir, cluster string, machines []initMachine) {
	if !slices.ContainsFunc(machines, func(m initMachine) bool { return m.seen.Links != nil }) {
		return
	}
	fleet, _ := schema.Load(os.DirFS(dir), []string{"clusters/" + cluster}) // init has validated these files.
	for _, m := range fleet.MachinesOf(cluster) {
		n := slices.IndexFunc(machines, func(contacted initMachine) bool { return contacted.name == m.Metadata.Name })
		if n < 0 {
			continue
		}
		if warning := approval.LinkWarning(fleet, m, machines[n].seen); warning != "" {
			fmt.Fprintf(a.Err, "warning: %s in clusters/%s\n", a.Clean(warning), cluster)
		}
	}
}
