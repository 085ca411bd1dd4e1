package journal

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
)

func TestFilesBefore(t *testing.T) {
	entry := func(files string, result clusterstate.Result) clusterstate.HistoryEntry {
		return clusterstate.HistoryEntry{Files: files, CommitOutcome: clusterstate.CommitOutcome{Result: result}}
	}
	good := entry("good", clusterstate.ResultSuccess)
	held := entry("held", clusterstate.ResultFailure)
	pushed := clusterstate.HistoryEntry{Files: "pushed", Tip: "tip"}
	last := clusterstate.HistoryEntry{Files: "held", Commit: clusterstate.Commit{Hash: "tip"}}
	upgrade := entry("", clusterstate.ResultSuccess)
	for name, c := range map[string]struct {
		history        []clusterstate.HistoryEntry
		previous, good string
	}{
		"the previous commit":     {[]clusterstate.HistoryEntry{entry("old", clusterstate.ResultSuccess), good, upgrade, held}, "good", "good"},
		"after an earlier hold":   {[]clusterstate.HistoryEntry{good, entry("accepted", clusterstate.ResultFailure), held}, "accepted", "good"},
		"before a later commit":   {[]clusterstate.HistoryEntry{good, held, entry("later", clusterstate.ResultSuccess)}, "good", "good"},
		"in a longer push":        {[]clusterstate.HistoryEntry{good, pushed, last}, "good", "good"},
		"no success yet":          {[]clusterstate.HistoryEntry{entry("adopted", clusterstate.ResultSuperseded), held}, "adopted", "adopted"},
		"the history has no more": {[]clusterstate.HistoryEntry{held}, "", ""},
	} {
		previous, good := filesBefore(c.history, "held")
		require.Equal(t, []string{c.previous, c.good}, []string{previous, good}, name)
	}
}
