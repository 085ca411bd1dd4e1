package main

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/locate"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/command/root"
	"ichor.maesh.dev/internal/git/gitexec"
)

// withoutFleet lists the commands that read no fleet, or only what belongs to the files that their arguments name.
// Every other command must find the fleet in the common way.
var withoutFleet = []string{
	"agent", "config", "flags", "import", "init", "operation sign", "operation verify",
	"policy test", "schema", "secrets edit", "secrets generate", "secrets import", "secrets seal", "version",
}

// fleetCommands returns the words of every command that reads a fleet.
func fleetCommands(cmd *cobra.Command) (commands [][]string) {
	words := strings.Fields(cmd.CommandPath())[1:]
	if slices.Contains(withoutFleet, strings.Join(words, " ")) {
		return nil
	}
	if !cmd.HasSubCommands() || cmd.Flags().Lookup("fleet") != nil {
		commands = append(commands, words)
	}
	for _, child := range cmd.Commands() {
		commands = append(commands, fleetCommands(child)...)
	}
	return commands
}

// foundFleet runs a command up to its own code. It returns the directory that the command would
// read, and what it has printed.
func foundFleet(t *testing.T, words []string, named string, env map[string]string) (dir, printed string, err error) {
	t.Helper()
	var output bytes.Buffer
	a := &cli.App{Terminal: &cli.Terminal{Out: &output, Err: &output}, Clock: clock.RealClock{}, Getenv: func(name string) string { return env[name] }}
	cmd, _, err := root.Command(a).Find(words)
	require.NoError(t, err)
	var args []string
	switch {
	case named == "":
	case cmd.Flags().Lookup("fleet") != nil:
		args = []string{"--fleet", named}
	default:
		args = []string{named}
	}
	require.NoError(t, cmd.ParseFlags(args))
	cmd.SetContext(t.Context())
	if err := cmd.Root().PersistentPreRunE(cmd, cmd.Flags().Args()); err != nil {
		return "", output.String(), err
	}
	if flag := cmd.Flags().Lookup("fleet"); flag != nil {
		return flag.Value.String(), output.String(), nil
	}
	return a.Fleet.Dir, output.String(), nil
}

// An agent's host has ICHOR_REPO, which only a live restore reads.
func TestFindFleet_RecoveryIgnoresTheAgentsRepository(t *testing.T) {
	t.Chdir(t.TempDir())
	saved := t.TempDir()
	config := filepath.Join(saved, "config.yaml")
	require.NoError(t, os.WriteFile(config, []byte("checkout: .\n"), 0o600))
	dir, _, err := foundFleet(t, []string{"restore"}, "", map[string]string{"ICHOR_CONFIG": config, "ICHOR_REPO": "file:///srv/fleet.git"})
	require.NoError(t, err)
	require.Equal(t, saved, dir)
}

func TestFindFleet_EveryCommandUsesOneOrder(t *testing.T) {
	work := t.TempDir()
	named, here, saved, unrelated := filepath.Join(work, "named"), filepath.Join(work, "here"), filepath.Join(work, "saved"), filepath.Join(work, "unrelated")
	for _, dir := range []string{named, here, saved, unrelated} {
		require.NoError(t, gitexec.Command(t.Context(), gitexec.Options{}, "init", "--quiet", dir).Run())
		if dir != unrelated {
			require.NoError(t, os.WriteFile(filepath.Join(dir, "cluster.yaml"), []byte("kind: TalosCluster\n"), 0o600))
		}
	}
	config := filepath.Join(work, "config.yaml")
	require.NoError(t, os.WriteFile(config, []byte("checkout: saved\n"), 0o600))
	env := map[string]string{"ICHOR_CONFIG": config}

	commands := fleetCommands(parsed(t, ""))
	require.Greater(t, len(commands), 70)
	for _, words := range commands {
		t.Run(strings.Join(words, " "), func(t *testing.T) {
			t.Chdir(here)
			if words[0] != "discover" { // It has no way to name a fleet.
				dir, _, err := foundFleet(t, words, named, env)
				require.NoError(t, err)
				require.Equal(t, named, dir)
			}

			dir, printed, err := foundFleet(t, words, "", env)
			require.NoError(t, err)
			require.Equal(t, ".", dir)
			require.Empty(t, printed)

			t.Chdir(unrelated)
			dir, printed, err = foundFleet(t, words, "", env)
			require.NoError(t, err)
			require.Equal(t, saved, dir)
			if !slices.Contains([]string{"audit", "check", "discover", "history", "status"}, words[0]) {
				require.Equal(t, "Using the saved checkout "+saved+".\n", printed)
			}

			dir, _, err = foundFleet(t, words, "", nil)
			if err != nil {
				require.ErrorIs(t, err, locate.ErrNotFound)
			} else if parsed(t, strings.Join(words, " ")).Flags().ShorthandLookup("C") == nil { // These read only commits.
				require.Empty(t, dir)
			}
		})
	}
}
