package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

func TestInstallDisk_PatchOverridesTheField(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		var m *model.Machine
		s.locked(func() {
			m = s.w.addMachine(s.cluster.c, "w-1", schema.RoleWorker)
			m.DataDisks = []model.DataDisk{{Serial: "spare"}}
			s.cluster.harmful = harmful{patch: "machine: {install: {disk: /dev/sdb}}\n", pool: []string{"w-1"}}
		})
		s.approveNow(m)
		s.sleep(10 * time.Minute)
		refusal := readout.Of(s.state().Machines["w-1"].Ready)
		require.Equal(s.t, "DiskRefused", refusal.Reason)
		require.Contains(s.t, statetest.Text(refusal.Message), "selects the install disk /dev/sdb")
		s.locked(func() {
			require.False(s.t, m.Configured())
			s.cluster.harmful = harmful{}
		})
		s.push("the patch without a disk")
		s.requireJoined(m, schema.RoleWorker)
	})
}
