package backup

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestPrune_KeepsThePreviousClusterForAWeek(t *testing.T) {
	rebuilt := time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC)
	taken := func(name string, after time.Duration, drilled bool) Snapshot {
		return Snapshot{Name: name, Time: rebuilt.Add(after), Drill: &DrillResult{Passed: drilled}}
	}
	previous := []Snapshot{taken("1", -3*time.Hour, true), taken("2", -2*time.Hour, true), taken("3", -time.Hour, false), taken("4", -time.Minute, false)}
	for age, want := range map[time.Duration][]string{
		undoLife - time.Minute: {"1", "3"},
		undoLife:               {"1", "2", "3", "4"},
	} {
		doomed, _ := Prune(append(previous, taken("5", age, true)), Retention{Last: 1}, Guard{Past: rebuilt, Rebuilt: rebuilt})
		require.Equal(t, want, doomed, age)
	}
}
