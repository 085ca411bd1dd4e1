package keeper_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/support/statetest"
)

func (h *host) destination(t *testing.T, k *kept) *backup.Destination {
	place, err := h.Open(t.Context(), k.want.Fleet, k.want.Backups[0], k.want.Owner)
	require.NoError(t, err)
	t.Cleanup(func() { _ = place.Close() })
	return place.Destination
}

func TestKeeper_PreRestoreSnapshotIsNeverTheDefault(t *testing.T) {
	h, data := newHost(t)
	k, one := h.keep(t, "prod", streaming{data}), 1
	k.want.Backups[0].Spec.Retention = &schema.Retention{KeepLast: &one}
	k.keeper.Once(t.Context(), k.want)
	good := k.memory().Snapshots[0].Name

	h.clock.Step(time.Minute)
	require.NoError(t, k.state.Swap(t.Context(), func(s *clusterstate.State) error {
		s.Operations = []*clusterstate.OperationState{{Digest: "d1", Kind: string(schema.OperationEtcdRestore)}}
		s.Backups["hourly"].Request = &clusterstate.BackupRequest{Digest: "d1"}
		return nil
	}))
	k.keeper.Once(t.Context(), k.want)
	contents, err := h.destination(t, k).Contents(t.Context())
	require.NoError(t, err)
	latest, err := contents.Find("")
	require.NoError(t, err)
	require.Equal(t, good, latest.Name)
	_, err = contents.Find(backup.ObjectName(h.clock.Now()))
	require.NoError(t, err, "it can still be named")
}

func TestKeeper_TakesOneSnapshotAfterEachRestore(t *testing.T) {
	h, data := newHost(t)
	k := h.keep(t, "prod", streaming{data})
	k.keeper.Once(t.Context(), k.want)
	for n, skew := range []time.Duration{0, -time.Hour, time.Hour} {
		require.NoError(t, k.state.Swap(t.Context(), func(s *clusterstate.State) error {
			s.LastRestore = &clusterstate.RestoreRecord{At: h.clock.Now().Add(skew)}
			return nil
		}))
		for range 2 {
			h.clock.Step(time.Second)
			k.keeper.Once(t.Context(), k.want)
			require.Len(t, k.memory().Snapshots, n+2, "the restore's clock was off by %s", skew)
		}
	}
}

func TestKeeper_NoticesManualDrill(t *testing.T) {
	h, data := newHost(t)
	k := h.keep(t, "prod", streaming{data})
	k.keeper.Once(t.Context(), k.want)
	name := k.memory().Snapshots[0].Name
	h.clock.Step(time.Second)
	require.NoError(t, h.destination(t, k).NoteDrill(t.Context(), name, backup.DrillResult{At: h.clock.Now(), Passed: true, Keys: 7}))
	h.clock.Step(time.Minute)
	k.keeper.Once(t.Context(), k.want)
	require.EqualValues(t, 7, k.memory().Drill.Keys)

	_, before := k.state.Known()
	h.clock.Step(time.Minute)
	k.keeper.Once(t.Context(), k.want)
	_, after := k.state.Known()
	require.Equal(t, before, after, "polling writes nothing")
}

func TestKeeper_RetriesWhenCredentialsChange(t *testing.T) {
	h, data := newHost(t)
	h.typo = "x"
	k := h.keep(t, "prod", streaming{data})
	for range 2 {
		k.want.Fleet = fleetOf("prod")
		k.keeper.Once(t.Context(), k.want)
		require.Equal(t, 1, k.memory().Failures, "an unrelated commit causes no retry")
	}
	h.typo, k.want.Fleet = "", fleetOf("prod")
	k.keeper.Once(t.Context(), k.want)
	require.True(t, readout.Of(k.memory().Ready).Status, statetest.Message(k.memory().Ready))
}

func TestKeeper_KeepsMarkedSnapshotsForSevenDays(t *testing.T) {
	for kind, digest := range map[string]string{"pre-upgrade": "upgrade:1:Talos", "requested": "d1"} {
		t.Run(kind, func(t *testing.T) {
			h, data := newHost(t)
			k := h.keep(t, "prod", streaming{data})
			k.want.Backups[0].Spec.Retention = &schema.Retention{KeepLast: new(1), KeepDaily: new(0), KeepWeekly: new(0)}
			k.keeper.Once(t.Context(), k.want)
			h.clock.Step(time.Minute)
			require.NoError(t, k.state.Swap(t.Context(), func(s *clusterstate.State) error {
				s.Operations = []*clusterstate.OperationState{{Digest: "d1", Kind: string(schema.OperationEtcdBackup)}}
				s.Backups["hourly"].Request = &clusterstate.BackupRequest{Digest: digest, PreUpgrade: kind == "pre-upgrade"}
				return nil
			}))
			k.keeper.Once(t.Context(), k.want)
			name := backup.ObjectName(h.clock.Now())
			require.Equal(t, kind == "requested", k.memory().Snapshots[0].Requested)
			for day := 1; day <= 7; day++ {
				h.clock.Step(24 * time.Hour)
				k.keeper.Once(t.Context(), k.want)
				require.False(t, k.memory().Snapshots[0].Requested, "the schedule took the newest")
				contents, err := h.destination(t, k).Contents(t.Context())
				require.NoError(t, err)
				_, err = contents.Find(name)
				require.Equal(t, day < 7, err == nil, "day %d", day)
			}
		})
	}
}
