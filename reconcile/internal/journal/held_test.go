package journal

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile"
)

func TestFilesBefore(t *testing.T) {
	entry := func(files string, result statefile.Result) statefile.HistoryEntry {
		return statefile.HistoryEntry{Files: files, CommitOutcome: statefile.CommitOutcome{Result: result}}
	}
	good := entry("good", statefile.ResultSuccess)
	held := entry("held", statefile.ResultFailure)
	pushed := statefile.HistoryEntry{Files: "pushed", Tip: "tip"}
	last := statefile.HistoryEntry{Files: "held", Commit: statefile.Commit{Hash: "tip"}}
	upgrade := entry("", statefile.ResultSuccess)
	for name, c := range map[string]struct {
		history        []statefile.HistoryEntry
		previous, good string
	}{
		"the previous commit":     {[]statefile.HistoryEntry{entry("old", statefile.ResultSuccess), good, upgrade, held}, "good", "good"},
		"after an earlier hold":   {[]statefile.HistoryEntry{good, entry("accepted", statefile.ResultFailure), held}, "accepted", "good"},
		"before a later commit":   {[]statefile.HistoryEntry{good, held, entry("later", statefile.ResultSuccess)}, "good", "good"},
		"in a longer push":        {[]statefile.HistoryEntry{good, pushed, last}, "good", "good"},
		"no success yet":          {[]statefile.HistoryEntry{entry("adopted", statefile.ResultSuperseded), held}, "adopted", "adopted"},
		"the history has no more": {[]statefile.HistoryEntry{held}, "", ""},
	} {
		previous, good := filesBefore(c.history, "held")
		require.Equal(t, []string{c.previous, c.good}, []string{previous, good}, name)
	}
}
