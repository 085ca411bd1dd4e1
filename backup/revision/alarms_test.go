package revision_test

import (
	"bytes"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/backup/keyspace"
	"ichor.maesh.dev/backup/revision"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/model"
)

func TestPrepare_ClearsAlarms(t *testing.T) {
	data := model.WithAlarms(whole(t), talos.EtcdAlarm{Member: 7, Kind: "CORRUPT"}, talos.EtcdAlarm{Member: 8, Kind: "NOSPACE"})
	for name, test := range map[string]struct{ target, revision int64 }{"raised": {5000, 5000}, "not raised": {0, 2001}} {
		t.Run(name, func(t *testing.T) {
			spool, err := backup.OpenSpool(t.TempDir())
			require.NoError(t, err)
			prepared, err := revision.Prepare(bounded(t), bytes.NewReader(data), int64(len(data)), spool, func(int64) (int64, error) { return test.target, nil })
			require.NoError(t, err)
			require.Equal(t, []keyspace.Alarm{{Member: 7, Corrupt: true}, {Member: 8}}, prepared.Before.Alarms)
			require.NotEmpty(t, prepared.Before.CorruptionWarning())

			file, err := os.ReadFile(prepared.Path)
			require.NoError(t, err)
			uploaded, err := model.CountSnapshot(file)
			require.NoError(t, err)
			require.Empty(t, uploaded.Alarms)
			require.Equal(t, prepared.Before.Keys, uploaded.Keys)
			require.Equal(t, test.revision, uploaded.Revision)
			require.NoError(t, prepared.Close())
		})
	}
}
