package backup

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestPrune_KeepsEachPreviousClusterForAWeek(t *testing.T) {
	rebuilt := time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC)
	taken := func(name string, after time.Duration, revision int64, drilled bool) Snapshot {
		return Snapshot{Name: name, Time: rebuilt.Add(after), Revision: revision, Drill: &DrillResult{Passed: drilled}}
	}
	earlier := []Snapshot{
		taken("1", -4*time.Hour, 900, true), taken("2", -3*time.Hour, 910, true), taken("3", -2*time.Hour, 920, false), taken("4", -time.Hour, 930, false),
		taken("5", 0, 300, false), taken("6", time.Hour, 310, false), taken("7", 2*time.Hour, 320, false),
		taken("8", 3*time.Hour, 300, false),
	}
	for age, want := range map[time.Duration][]string{
		undoLife - time.Minute: {"1", "3", "6"},
		undoLife:               {"1", "3", "4", "5", "6"},
		undoLife + 3*time.Hour: {"1", "2", "3", "4", "5", "6", "7", "8"},
	} {
		doomed, _ := Prune(append(earlier, taken("9", age, 5000, true)), Retention{Last: 1}, Guard{})
		require.Equal(t, want, doomed, age)
	}
}
