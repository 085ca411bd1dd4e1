package compat

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/testing/tier"
)

var record = flag.Bool("record", false, "write the working tree's commands to "+commandsFile)

// commandsFile has the commands of the newest release, less the breaks that the changelog lists.
const commandsFile = "testdata/commands.txt"

func TestCommands(t *testing.T) {
	t.Setenv("ICHOR_HELP_ALL", "true")
	bin := tier.BuiltPrograms()
	if bin == "" {
		// Read the sources: the test cache cannot see what 'go build' reads.
		newSource(t).load("cmd/ichor")
		bin = buildPrograms(t)
	}
	current := describePrograms(t, bin)
	if *record {
		require.NoError(t, os.WriteFile(commandsFile, []byte(current), 0o644))
	}
	released, err := os.ReadFile(commandsFile)
	require.NoError(t, err)
	reportMissing(t, expand(string(released)), expand(current))
	// One rule derives the ICHOR_* variables from flag names, so one flag is enough to check it.
	t.Run("variables", func(t *testing.T) {
		cmd := exec.CommandContext(t.Context(), filepath.Join(bin, "ichor"), "agent")
		cmd.Env = []string{"ICHOR_TIME_SCALE=invalid"}
		out, err := cmd.CombinedOutput()
		require.Error(t, err)
		require.Contains(t, string(out), `"invalid" for "--time-scale"`)
	})
}

func buildPrograms(t *testing.T) (bin string) {
	bin = t.TempDir()
	run(t, root, "go", "build", "-ldflags=-w", "-o", bin, "./cmd/...")
	return bin
}

// describePrograms returns a line for each command: its path and its flags, separated by tabs.
func describePrograms(t *testing.T, bin string) (text string) {
	programs, err := os.ReadDir(bin)
	require.NoError(t, err)
	for _, program := range programs {
		text += describeCommand(t, bin, program.Name())
	}
	return text
}

var commandHelp = regexp.MustCompile(`(?m)^\w+ Commands:\n((?:  .*\n)+)`)

var flagHelp = regexp.MustCompile(`(?m)^  (?:(-\w), |    )(--[\w-]+)( \S+)?  .*?( \(default [^()]+\))?$`)

func describeCommand(t *testing.T, bin, command string) string {
	words := strings.Fields(command + " --help")
	help := string(run(t, bin, filepath.Join(bin, words[0]), words[1:]...))
	text := command
	_, flags, _ := strings.Cut(help, "\nFlags:\n")
	for _, match := range flagHelp.FindAllStringSubmatch(flags, -1) {
		short, long, kind, value := match[1], match[2], match[3], match[4]
		text += "\t" + long + kind + value
		if short != "" {
			text += "\t" + short + " for " + long
		}
	}
	text += "\n"
	for _, group := range commandHelp.FindAllStringSubmatch(help, -1) {
		for line := range strings.Lines(group[1]) {
			text += describeCommand(t, bin, command+" "+strings.Fields(line)[0])
		}
	}
	return text
}

// expand returns an entry for each command and for each of its flags.
func expand(text string) (entries []string) {
	for line := range strings.SplitSeq(strings.TrimSpace(text), "\n") {
		fields := strings.Split(line, "\t")
		entries = append(entries, fields[0])
		for _, field := range fields[1:] {
			entries = append(entries, fields[0]+" "+field)
		}
	}
	return entries
}
