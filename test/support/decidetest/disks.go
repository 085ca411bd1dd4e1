package decidetest

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/reconcile/engine/reclaim"
	"ichor.maesh.dev/reconcile/healthgate"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/fleettest"
)

// ReclaimBody pins what the machine has now, as the command does.
func (d *Drive) ReclaimBody(t testing.TB, machine string, paths ...string) string {
	t.Helper()
	node := d.Model.Nodes[machine]
	seen := node.Observe()
	r := schema.Reclaim{Mode: ops.ReclaimMode(seen.Mode, d.State.Machines[machine] != nil && d.State.Machines[machine].Removed), Fingerprint: seen.Fingerprint}
	for _, disk := range seen.Disks {
		if pin := reclaim.Pin(r.Mode, disk, slices.Contains(paths, disk.Path)); len(pin.Erase) > 0 {
			r.Disks = append(r.Disks, pin)
		}
	}
	pins, err := json.Marshal(r)
	require.NoError(t, err)
	return fleettest.NodeAction(machine, node.UUID, "reclaim") + fmt.Sprintf("    confirm: %s\n    reclaim: %s\n", machine, pins)
}

// disks changes a machine's disks, or prints them if there are no options.
func (s *Story) disks(name string, options map[string]string) {
	node := s.Drive.Model.Nodes[name]
	for _, key := range slices.Sorted(maps.Keys(options)) {
		switch value := options[key]; key {
		case "installation":
			node.LeaveInstallation()
		case "add": // The new disk comes first, so the others change their names.
			node.DataDisks = append([]model.DataDisk{model.UsedDisk(value, value, "ext4")}, node.DataDisks...)
		case "user": // of the first disk
			node.DataDisks[0].Partitions[0].UsedBy = strings.TrimPrefix(strings.ReplaceAll(value, "_", " "), "none")
		case "format":
			node.DataDisks[0].Partitions[0].Format = value
		case "osd":
			s.Drive.Model.Storage.Objects = map[string]string{}
			if value != "none" {
				s.Drive.Model.Storage.Objects["Pod"] = fmt.Sprintf("{metadata: {labels: {ceph-osd-id: '%s'}}, spec: {nodeName: %s}}", value, name)
			}
		case "wiped": // by a call that took its time
			node.DataDisks[0] = model.DataDisk{Serial: node.DataDisks[0].Serial}
		case "drops":
			node.Inject(model.Fault{Method: value, Kind: model.DropEffect, Times: 1})
		case "back": // A removed machine starts, and its kubelet registers.
			node.BootUp()
			node.Register()
		default:
			s.T.Fatalf("unknown option %s", key)
		}
	}
	if len(options) == 0 {
		for _, disk := range node.Observe().Disks {
			fmt.Fprintf(&s.Out, "%s %s: %v\n", disk.Path, disk.Serial, disk.Contents)
		}
	}
}

func (m *Scripted) observeOSDs() *healthgate.View {
	return healthgate.Observe(context.Background(), model.Kubernetes{Client: m.Client()}, healthgate.Request{AllOSDs: true})
}
