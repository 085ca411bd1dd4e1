package main

import (
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/command/restorecmd"
)

func TestShortcuts_MatchRunOp(t *testing.T) {
	b := newOpBench(t)
	times := regexp.MustCompile(`\d{4}-\d\d-\d\dT[\d:]+Z|\d{8}-`)
	for short, long := range map[string]string{
		"node reboot w-1 --skip-drain":     "reboot w-1 --skip-drain",
		"node shutdown w-1":                "shutdown w-1",
		"node remove w-1":                  "remove w-1",
		"node restart-service w-1 cri":     "restart-service w-1 --service cri",
		"etcd defrag cp-1 --allow-leader":  "etcd-defrag cp-1 --allow-leader",
		"etcd disarm cp-1 --allow-corrupt": "etcd-disarm cp-1 --allow-corrupt",
		"etcd rejoin cp-1":                 "etcd-rejoin cp-1",
		"etcd forfeit-leadership cp-1":     "etcd-forfeit-leadership cp-1",
	} {
		wantCode, want, _ := b.run(strings.Fields("run-op node " + long + " --dry-run --offline")...)
		code, got, stderr := b.run(strings.Fields(short + " --dry-run --offline")...)
		require.Contains(t, got, "kind: node/", stderr)
		require.Equal(t, times.ReplaceAllString(want, ""), times.ReplaceAllString(got, ""), short)
		require.Equal(t, wantCode, code, short)
	}
}

func TestSigning_UsesDefaultKeyAndAdvancesCheckout(t *testing.T) {
	b := newOpBench(t)
	home := t.TempDir()
	b.environment["HOME"] = home
	require.NoError(t, os.Mkdir(filepath.Join(home, ".ssh"), 0o700))
	require.NoError(t, os.Rename(b.key, filepath.Join(home, ".ssh", "id_ed25519")))
	edited := filepath.Join(b.fleet, "notes.txt")
	require.NoError(t, os.WriteFile(edited, nil, 0o600))
	b.command("git", "-C", b.fleet, "add", "notes.txt")
	require.NoError(t, os.WriteFile(edited, []byte("# not committed\n"), 0o600))
	code, out, stderr := b.run("node", "reboot", "w-1", "--yes", "--allowed-signers", b.sig)
	require.Equal(t, cli.ExitOK, code, stderr)
	require.NotContains(t, out, "git pull")
	kept, err := os.ReadFile(edited)
	require.NoError(t, err)
	require.Equal(t, "# not committed\n", string(kept))
	b.command("git", "-C", b.fleet, "rm", "--force", "notes.txt")
	b.command("git", "-C", b.fleet, "commit", "--allow-empty", "-m", "next")
	b.command("git", "-C", b.fleet, "push")

	name := strings.Fields(out)[0]
	for _, args := range [][]string{{"operation", "list"}, {"operation", "get", name}} {
		code, out, stderr = b.run(args...)
		require.Equal(t, cli.ExitOK, code, stderr)
		require.Contains(t, out, name)
	}

	b.command("git", "-C", b.fleet, "commit", "--allow-empty", "-m", "unpushed")
	_, out, stderr = b.run("node", "shutdown", "w-1", "--yes")
	require.Contains(t, out, "'git pull --rebase --autostash'", stderr)
}

func TestFleetFlag_SelectsTheCheckoutOfAnOperation(t *testing.T) {
	environment := map[string]string{"ICHOR_CONFIG": "none", "ICHOR_FLEET": "/ignored", "ICHOR_REPO": "/variable"}
	for line, want := range map[string]string{
		"node reboot w-1":                          "/variable",
		"node reboot w-1 --fleet /typed":           "/typed",
		"node reboot w-1 --fleet /typed -C /other": "/other",
		"restore --live --fleet /typed":            "/typed",
	} {
		cmd := parsed(t, line)
		a := &cli.App{Terminal: &cli.Terminal{Err: io.Discard}, Getenv: func(name string) string { return environment[name] }}
		require.NoError(t, a.FillFlags(cmd))
		require.Equal(t, want, cmd.Flag("repo").Value.String(), line)
	}
}

// The config file can set these flags, but --recover-cluster rejects them on the command line.
func TestRetryCommand_OmitsLiveFlags(t *testing.T) {
	cmd := parsed(t, "restore --recover-cluster --cluster prod --key id --allowed-signers signers")
	require.Equal(t, "ichor restore --recover-cluster --cluster prod", restorecmd.CommandLine(cmd))
}
