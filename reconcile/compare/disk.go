package compare

import (
	"cmp"
	"strings"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/installdisk"
	"ichor.maesh.dev/talos/render"
)

// viewDisks adds what the first config would do to the disks of a machine in maintenance mode.
func (c *Comparer) viewDisks(v *core.ConfigView, m *schema.TalosMachine, wanted *render.Rendered, disks []talos.Disk) {
	install := wanted.InstallDisk(c.cluster, m)
	predicted := installdisk.Predict(m, install, disks)
	v.DiskOutcome = predicted.Outcome
	v.DiskProblem, v.Diagnosis = display.Split(predicted.Problem)
	v.DiskText = cmp.Or(strings.Join(predicted.Disks, " or "), install.Shown)
	if len(predicted.Disks) > 0 {
		v.Disk = predicted.Disks[0]
	}
}

type diskKey struct{ config, path, serial string }

// otherDisk returns the path of a system disk that the config would not choose, or "". It caches the
// result, because every evaluation compiles the selector.
func (c *Comparer) otherDisk(wanted *render.Rendered, system *talos.Disk) string {
	if system == nil {
		return ""
	}
	key := diskKey{config: wanted.Digest, path: system.Path, serial: system.Serial}
	c.mu.Lock()
	defer c.mu.Unlock()
	other, known := c.otherDisks[key]
	if !known && installdisk.Rejects(render.DiskChoiceOf(wanted.Config), *system) {
		other = system.Path
	}
	c.otherDisks[key] = other
	return other
}
