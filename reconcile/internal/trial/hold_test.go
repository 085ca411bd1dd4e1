package trial

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile"
)

func TestSettingsOf(t *testing.T) {
	held := settingsOf("--- a\n+++ b\n machine:\n+  sysctls:\n+    memory: 22Gi\n")
	require.Len(t, held, 1)
	require.Equal(t, held, settingsOf("+  sysctls:\n+    memory: 1Gi\n"), "another value")
	require.NotEqual(t, held, settingsOf("+  sysctls:\n+    cpu: 22Gi\n"), "another key")
	require.Equal(t, settingsOf("+  - 10.50.0.0/24\n"), settingsOf("+  - 10.51.0.0/24\n"), "another item")
}

func TestReplaces(t *testing.T) {
	failed := statefile.Part{Kind: statefile.PartConfig, From: "a", To: "b", Lines: joinDigests(settingsOf("+    memory: 22Gi\n"))}
	for diff, want := range map[string]bool{
		"-    memory: (hidden 4)\n+    memory: 1Gi\n": true,
		"-    memory: (hidden 4)\n":                   true,
		"+    cpu: 1\n":                               false,
		"":                                            false,
	} {
		sent := failed
		sent.To = "c"
		sent.Lines = addSettings(failed.Lines, joinDigests(settingsOf(diff)))
		require.Equal(t, want, replaces(sent, failed), diff)
	}
}
