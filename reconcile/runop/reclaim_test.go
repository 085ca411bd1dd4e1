package runop_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/reconcile/runop"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/model"
)

func TestDraftReclaim(t *testing.T) {
	fleet := load(t, files())
	request := node(schema.ActionReclaim, "w-1", of("prod"))
	request.Confirm = "w-1"
	target, err := runop.Find(fleet, "c1", request)
	require.NoError(t, err)
	configure := func(m *model.Machine) { m.Persistent = &model.Config{}; m.BootUp() }
	for name, test := range map[string]struct {
		machine func(*model.Machine)
		facts   func(*runop.ReclaimFacts)
		disks   []string
		// One of fails, blocked and lost is set.
		fails, blocked, lost string
	}{
		"an earlier installation": {machine: (*model.Machine).LeaveInstallation, lost: "/dev/sda (serial w-1-0, 100.0 GiB): sda3 EPHEMERAL xfs 40.0 GiB"},
		"its disk by name":        {machine: (*model.Machine).LeaveInstallation, disks: []string{"/dev/sda"}, lost: "EPHEMERAL xfs 40.0 GiB, sda4 u-old xfs 10.0 GiB"},
		"a refused install disk":  {facts: func(f *runop.ReclaimFacts) { f.RefusedDisk = "/dev/sdb" }, lost: "/dev/sdb (serial data, 100.0 GiB): sdb1 old ext4 50.0 GiB, sdb gpt"},
		"nothing of Talos":        {fails: "has no data of an earlier installation"},
		"an empty disk":           {disks: []string{"/dev/sda"}, fails: "no data to erase on /dev/sda"},
		"no such disk":            {disks: []string{"/dev/sdz"}, fails: "has no disk /dev/sdz"},
		"another machine":         {machine: func(m *model.Machine) { m.UUID = uuid(99) }, fails: "but w-1 is declared with"},
		"running without a disk":  {machine: configure, fails: "only unused data disks that you name"},
		"the system disk":         {machine: configure, disks: []string{"/dev/sda"}, blocked: "/dev/sda is the system disk"},
		"a disk in use": {machine: func(m *model.Machine) { m.DataDisks[0].Partitions[0].UsedBy = "device dm-0" }, disks: []string{"/dev/sdb"},
			blocked: "/dev/sdb is in use by device dm-0"},
		"two disks with one serial": {machine: func(m *model.Machine) { m.DataDisks = append(m.DataDisks, m.DataDisks[0]) }, disks: []string{"/dev/sdb"},
			blocked: "/dev/sdb and /dev/sdc both have serial data"},
		"a disk without a serial": {facts: func(f *runop.ReclaimFacts) { f.Seen.Disks[1].Serial, f.Seen.Disks[1].BusPath = "", "/pci0/virtio2" }, disks: []string{"/dev/sdb"},
			lost: "(bus path /pci0/virtio2, 100.0 GiB)"},
		"a label that is not plain text": {machine: func(m *model.Machine) { m.DataDisks[0].Partitions[0].Label = "données \"#1\": \\" }, disks: []string{"/dev/sdb"}, lost: "données"},
		"OSDs on the Node": {machine: func(m *model.Machine) {
			configure(m)
			m.Register()
			m.Cluster.Storage.Objects = map[string]string{"Pod": "{metadata: {labels: {ceph-osd-id: '7'}}, spec: {nodeName: w-1}}"}
		}, disks: []string{"/dev/sdb"}, blocked: "w-1 has Ceph OSDs (osd.7)"},
		"removed and back": {machine: configure, facts: func(f *runop.ReclaimFacts) { f.State.Machines["w-1"].Removed = true }, lost: "sda3 STATE xfs 1.0 GiB, sda4 EPHEMERAL"},
		"removed, with a disk": {machine: configure, facts: func(f *runop.ReclaimFacts) { f.State.Machines["w-1"].Removed = true }, disks: []string{"/dev/sdb"},
			fails: "still runs with its old config"},
	} {
		t.Run(name, func(t *testing.T) {
			cluster := model.NewScripted("prod", func() time.Time { return now })
			m := cluster.Add("w-1", schema.RoleWorker, "10.0.0.21", target.Machine.Spec.UUID)
			if m.DataDisks = []model.DataDisk{model.UsedDisk("data", "old", "ext4")}; test.machine != nil {
				test.machine(m)
			}
			facts := runop.ReclaimFacts{Seen: m.Observe(), State: &clusterstate.State{Bootstrap: &clusterstate.BootstrapRecord{}, Machines: map[string]*clusterstate.MachineState{"w-1": {}}}}
			if test.facts != nil {
				test.facts(&facts)
			}
			draft, err := runop.DraftReclaim(target, test.disks, facts)
			if test.fails != "" {
				require.ErrorContains(t, err, test.fails)
				return
			}
			require.NoError(t, err)
			draft.CheckOSDs(t.Context(), func([]string) (gate.Kubernetes, error) {
				return model.Kubernetes{Client: model.Client{Cluster: cluster}}, nil
			})
			if test.blocked != "" {
				require.Len(t, draft.Blockers, 1)
				require.Contains(t, draft.Blockers[0], test.blocked)
				return
			}
			require.Empty(t, draft.Blockers)
			require.Len(t, draft.Lost, 1)
			require.Contains(t, draft.Lost[0], test.lost)
			require.Equal(t, facts.Seen.Mode == talos.ModeMaintenance, draft.Reclaim.Fingerprint != "")

			pinned := request
			pinned.Reclaim = draft.Reclaim
			file, err := write(fleet, pinned)
			require.NoError(t, err)
			require.True(t, file.Override)
			require.Equal(t, draft.Reclaim, file.Operation.Spec.Node.Reclaim, "the file reads back as it was pinned")
			require.NotContains(t, string(file.Data), "/dev/")
		})
	}
}
