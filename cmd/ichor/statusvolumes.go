package main

import (
	"cmp"
	"fmt"
	"slices"

	"ichor.maesh.dev/internal/text/bytesize"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/clusterstate"
)

// printVolumeStatus prints the declared volumes. Machines on which one looks the same share a line.
func (a *app) printVolumeStatus(machines []status.MachineStatus) {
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
	fmt.Fprintln(a.out)
	table := a.table()
	fmt.Fprintln(table, "  VOLUME\tPHASE\tDISK\tSIZE\tMACHINES")
	for _, v := range volumes {
		size := "-"
		if v.Size > 0 {
			size = bytesize.Text(v.Size)
		}
		fmt.Fprintf(table, "  %s\t%s\t%s\t%s\t%s\n", a.clean(v.ID), a.clean(cmp.Or(v.Phase, "unknown")), a.clean(cmp.Or(v.Disk, "-")), size, a.clean(plural.List(on[v], 5)))
	}
	table.Flush()
}
