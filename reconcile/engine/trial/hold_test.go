package trial

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
)

func TestAdmits(t *testing.T) {
	for name, c := range map[string]struct {
		facts holdFacts
		want  bool
	}{
		"a machine that waits":                     {holdFacts{waits: true}, false},
		"a machine that has the held commit":       {holdFacts{}, true},
		"any machine, once the hold is accepted":   {holdFacts{accepted: true}, false},
		"a return":                                 {holdFacts{returns: true, waits: true, failsWithChange: true}, true},
		"a waiting machine whose pods fail":        {holdFacts{waits: true, podsFail: true}, true},
		"the same, if they fail with the change":   {holdFacts{waits: true, podsFail: true, failsWithChange: true}, false},
		"the same, for a Kubernetes component":     {holdFacts{waits: true, podsFail: true, kubernetes: true}, false},
		"a new version while a config is held":     {holdFacts{newVersion: true, podsFail: true}, false},
		"a new version while a version is held":    {holdFacts{newVersion: true, versionHeld: true}, true},
		"the same, for a machine that still waits": {holdFacts{newVersion: true, versionHeld: true, waits: true}, false},
	} {
		require.Equal(t, c.want, admits(c.facts), name)
	}
}

func TestSettingsOf(t *testing.T) {
	held := settingsOf("--- a\n+++ b\n machine:\n+  sysctls:\n+    memory: 22Gi\n")
	require.Len(t, held, 1)
	require.Equal(t, held, settingsOf("+  sysctls:\n+    memory: 1Gi\n"), "another value")
	require.NotEqual(t, held, settingsOf("+  sysctls:\n+    cpu: 22Gi\n"), "another key")
	require.Equal(t, settingsOf("+  - 10.50.0.0/24\n"), settingsOf("+  - 10.51.0.0/24\n"), "another item")
}

func TestReplaces(t *testing.T) {
	failed := clusterstate.Part{Kind: clusterstate.PartConfig, From: "a", To: "b", Lines: boundDigests(settingsOf("+    memory: 22Gi\n"))}
	for diff, want := range map[string]bool{
		"-    memory: (hidden 4)\n+    memory: 1Gi\n": true,
		"-    memory: (hidden 4)\n":                   true,
		"+    cpu: 1\n":                               false,
		"":                                            false,
	} {
		sent := failed
		sent.To = "c"
		sent.Lines = addSettings(failed.Lines, boundDigests(settingsOf(diff)))
		require.Equal(t, want, replaces(sent, failed), diff)
	}
}
