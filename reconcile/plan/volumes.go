package plan

import (
	"fmt"
	"slices"

	"ichor.maesh.dev/internal/text/bytesize"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/placement"
	"ichor.maesh.dev/talos"
)

// Volume is where Talos would put a declared volume. Either Disk or Problem is set.
type Volume struct {
	// ID is Talos's, such as u-data.
	ID   string `json:"id"`
	Disk string `json:"disk"`
	// Size is in bytes. It is an estimate unless the volume exists.
	Size uint64 `json:"size"`
	// Exists means that the volume is on the disk already, and Ready that the machine uses it.
	Exists  bool   `json:"exists"`
	Ready   bool   `json:"ready"`
	Problem string `json:"problem"`
}

// volumes predicts the disks of a machine's declared volumes.
func (c *clusterPlan) volumes(in core.Input, name string) (volumes []Volume) {
	declared, seen := in.Cluster.Machine(name), in.Seen[name]
	if declared == nil || !slices.ContainsFunc(seen.Disks, func(d talos.Disk) bool { return d.Layout != nil }) {
		return nil
	}
	view := seen.Config
	if !declared.Spec.Approved { // The plan is most useful before the approval.
		view = c.after.compare.View(declared, seen.Observation)
	}
	desired, err := c.after.compare.Desired(declared, seen.Observation)
	if err != nil {
		return nil // The machine's outcome reports it.
	}
	for _, p := range placement.Predict(desired.Config, seen.Disks, view.Disk) {
		v := Volume{ID: c.clean(p.ID), Disk: c.clean(p.Disk), Size: p.Size, Exists: p.Exists, Problem: c.clean(p.Problem)}
		// What the machine shows outranks a prediction.
		if n := slices.IndexFunc(seen.Volumes, func(o talos.Volume) bool { return o.ID == p.ID && o.Ready }); n >= 0 {
			v = Volume{ID: v.ID, Disk: c.clean(seen.Volumes[n].Disk), Size: seen.Volumes[n].Size, Exists: true, Ready: true}
		}
		volumes = append(volumes, v)
	}
	return volumes
}

// volumeLines describes the volumes that are not in use yet, grouping machines.
func (c *Cluster) volumeLines() (lines []string) {
	var order []Volume
	who := map[Volume][]string{}
	for _, m := range c.Machines {
		for _, v := range c.Volumes[m.Name] {
			if who[v] == nil && !v.Ready {
				order = append(order, v)
			}
			who[v] = append(who[v], m.Name)
		}
	}
	for _, v := range order {
		switch machines := list(who[v]); {
		case v.Problem != "":
			lines = append(lines, fmt.Sprintf("no disk fits volume %s on %s: %s", v.ID, machines, v.Problem))
		case v.Exists:
			lines = append(lines, fmt.Sprintf("volume %s on %s reuses the data on %s (%s)", v.ID, machines, v.Disk, bytesize.Text(v.Size)))
		default:
			lines = append(lines, fmt.Sprintf("volume %s on %s takes about %s of %s", v.ID, machines, bytesize.Text(v.Size), v.Disk))
		}
	}
	return lines
}
