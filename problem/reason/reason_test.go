package reason

import (
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTable_EveryProblemHasARemedy(t *testing.T) {
	for kind := Status; kind <= Refusal; kind++ {
		for _, row := range kind.All() {
			require.NotEmpty(t, row.Meaning, row.Name)
			if kind != Refusal && (row.Severity >= Warning || row.Is(NeedsOperator)) {
				require.NotEmpty(t, row.Remedies, row.Name)
			}
			if row.Is(NeedsOperator) {
				require.GreaterOrEqual(t, row.Severity, Notice, row.Name)
			}
		}
	}
}

func TestOf(t *testing.T) {
	require.Equal(t, slog.LevelError, Status.Of("EtcdSplit").Severity.Level())
	require.Equal(t, slog.LevelWarn, Backup.Of("EtcdSplit").Severity.Level())
	require.Equal(t, slog.LevelInfo, Status.Of("Paused").Severity.Level())
	require.Equal(t, Info{Name: "FromANewerAgent", Severity: Fault}, Status.Of("FromANewerAgent"))
}

func TestRemedyFor(t *testing.T) {
	info := Info{Remedies: either{run("ichor approve MACHINE --cluster CLUSTER")}}
	require.Equal(t, "run 'ichor approve w-1 --cluster prod'", info.RemedyFor("prod", "w-1"))
	require.Equal(t, "run 'ichor approve MACHINE --cluster prod'", info.RemedyFor("prod", ""))
}

// A cluster that is Degraded must not exit 0.
func TestTable_WhatDegradesIsAFault(t *testing.T) {
	for _, kind := range []Kind{Status, Condition} {
		for _, info := range kind.All() {
			require.False(t, info.Is(Degrades) && info.Severity < Fault, info.Name)
		}
	}
}
