package statuscmd

import (
	"cmp"
	"fmt"
	"slices"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/internal/text/bytesize"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/clusterstate"
)

// printVolumeStatus prints the declared volumes. Machines on which one looks the same share a line.
func printVolumeStatus(a *cli.App, machines []status.MachineStatus) {
	var volumes []clusterstate.VolumeSummary
	on := map[clusterstate.VolumeSummary][]string{}
	for _, m := range machines {
		for _, v := range m.Volumes {
			v.Message = "" // The machine's condition has it.
			if on[v] == nil {
				volumes = append(volumes, v)
			}
			on[v] = append(on[v], m.Name)
		}
	}
	if len(volumes) == 0 {
		return
	}
	slices.SortStableFunc(volumes, func(a, b clusterstate.VolumeSummary) int { return cmp.Compare(a.ID, b.ID) })
	fmt.Fprintln(a.Out)
	table := a.Table()
	fmt.Fprintln(table, "  VOLUME\tPHASE\tDISK\tSIZE\tMACHINES")
	for _, v := range volumes {
		size := "-"
		if v.Size > 0 {
			size = bytesize.Text(v.Size)
		}
		fmt.Fprintf(table, "  %s\t%s\t%s\t%s\t%s\n", a.Clean(v.ID), a.Clean(cmp.Or(v.Phase, "unknown")), a.Clean(cmp.Or(v.Disk, "-")), size, a.Clean(plural.List(on[v], 5)))
	}
	table.Flush()
}
