package backupcmd

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/screen"
)

func TestPrintBackups_FitsNarrowTerminals(t *testing.T) {
	list := backupList{Snapshots: []listedSnapshot{
		{Name: "etcd-20261129T100000Z.snapshot.age", State: "listed", PreUpgrade: true, Drill: &backup.DrillResult{}},
		{Name: "etcd-20261129T090000Z.snapshot.age", State: "listed"},
	}}
	for columns := 60; columns <= 80; columns++ {
		var out strings.Builder
		a := &cli.App{Terminal: &cli.Terminal{Out: screen.New(&out, func() (int, int) { return columns, 24 })}}
		require.NoError(t, printBackups(a, list))
		text := out.String()
		require.Contains(t, text, "FAILED")
		state := strings.Index(text, "STATE")
		for line := range strings.Lines(text) {
			line = strings.TrimSuffix(line, "\n")
			require.LessOrEqual(t, len(line), columns, text)
			require.Greater(t, len(line), state, text)
			require.Equal(t, "  ", line[state-2:state], text)
		}
	}
}
