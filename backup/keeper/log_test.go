package keeper

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
)

type backupWithReason struct {
	State
	reason string
}

func (b backupWithReason) Known() (*clusterstate.State, uint64) {
	return &clusterstate.State{Backups: map[string]*clusterstate.BackupState{"hourly": {Ready: clusterstate.NewReadiness(clusterstate.Condition{Reason: b.reason})}}}, 0
}

func TestTender_LogsProblemsAboveInfo(t *testing.T) {
	for reason, level := range map[string]string{"Succeeded": "INFO", "WaitingForBootstrap": "INFO", "Failed": "WARN", "DestinationUnusable": "WARN", "Stale": "ERROR"} {
		var log strings.Builder
		newTender(New(Options{State: backupWithReason{reason: reason}, Log: slog.New(slog.NewTextHandler(&log, nil))}), "hourly").tell()
		require.Contains(t, log.String(), "level="+level, reason)
	}
}
