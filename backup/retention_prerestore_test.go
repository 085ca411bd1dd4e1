package backup

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPrune_KeepsPreRestoreSnapshotForSevenDays(t *testing.T) {
	list := hourly(At("2026-11-29 10:00:00"), 200)
	young, old := &list[7*24-1], &list[7*24]
	young.PreRestore = true
	old.PreRestore = true
	doomed, why := Prune(list, Retention{Daily: 30}, Guard{})
	require.NotContains(t, doomed, young.Name)
	require.Contains(t, doomed, old.Name)
	require.Equal(t, []string{"keeping " + young.Name + " until 2026-11-29T11:00:00Z: it precedes a restore"}, why)
	require.Contains(t, ReplacedNote(young.Name, young.Time), "kept until at least 2026-11-29T11:00:00Z")
}

func TestPrune_PreRestoreSnapshotDisplacesNone(t *testing.T) {
	for name, rule := range map[string]Retention{"last": {Last: 2}, "daily": {Daily: 2}, "weekly": {Weekly: 2}} {
		t.Run(name, func(t *testing.T) {
			list := hourly(At("2026-11-30 00:00:00"), 3) // The first is alone in its day and week.
			list[1].PreRestore = true
			doomed, _ := Prune(list, rule, Guard{})
			require.Empty(t, doomed)
		})
	}
}

func TestPrune_DrilledPreRestoreSnapshotProvesNothing(t *testing.T) {
	list := hourly(At("2026-11-29 10:00:00"), 4)
	list[0].PreRestore = true
	list[0].Drill = &DrillResult{Passed: true}
	doomed, _ := Prune(list, Retention{Last: 1}, Guard{Past: At("2026-11-29 09:30:00")})
	require.Empty(t, doomed)
}
