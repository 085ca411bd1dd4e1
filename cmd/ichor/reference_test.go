package main

import (
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/command/restorecmd"
	"ichor.maesh.dev/cmd/ichor/internal/command/root"
	"ichor.maesh.dev/problem/spelling"
	"ichor.maesh.dev/schema"
)

var updateReference = flag.Bool("update-reference", false, "rewrite docs/cli.md")

const regenerate = "go test ./cmd/ichor -run TestReference -update-reference"

func TestReference_IsCurrent(t *testing.T) {
	const file = "../../docs/cli.md"
	page := &reference{}
	fmt.Fprintf(page, "# Command reference\n\n<!-- Generated from the help text by: %s -->\n", regenerate)
	page.add(parsed(t, ""))
	if *updateReference {
		require.NoError(t, os.WriteFile(file, []byte(page.String()), 0o644))
	}
	current, err := os.ReadFile(file)
	require.NoError(t, err)
	require.True(t, page.String() == string(current), "docs/cli.md is out of date; run: %s", regenerate)
	require.NotContains(t, page.String(), "docs/", "an installed binary has no docs directory")
}

func TestHelp_GroupsEveryCommand(t *testing.T) {
	for _, cmd := range parsed(t, "").Commands() {
		require.True(t, cmd.GroupID != "" || !cmd.IsAvailableCommand() || cmd.Name() == "version", "add %s to commandGroups", cmd.Name())
	}
}

func TestHelp_SeparatesRestoreModes(t *testing.T) {
	groups := maps.Collect(root.GroupedFlags(parsed(t, "restore").Flags()))
	for title, name := range map[string]string{cli.GeneralFlags: "snapshot", restorecmd.RecoverOnlyFlags: "wipe", restorecmd.LiveOnlyFlags: "key"} {
		require.NotNil(t, groups[title].Lookup(name), name)
	}
}

// reference renders help as Markdown. The commands under run-op repeat others, so they are only named.
type reference struct{ strings.Builder }

func (r *reference) add(cmd *cobra.Command) {
	fmt.Fprintf(r, "\n## %s\n\n%s.\n", cmd.CommandPath(), cmd.Short)
	parts := []string{cmd.UseLine(), cmd.Long, cmd.Example, strings.TrimSpace(root.FlagHelp(cmd, root.SharedFlags(cmd.Root()), 0))}
	switch {
	case cmd.IsAdditionalHelpTopicCommand():
		parts = []string{strings.TrimSpace(root.SharedFlagsText(cmd.Root()))}
	case cmd.HasSubCommands() && cmd.Flags().Lookup("state") == nil:
		parts = []string{cmd.CommandPath() + " COMMAND", cmd.Long, cmd.Example}
	}
	parts = slices.DeleteFunc(parts, func(part string) bool { return part == "" })
	fmt.Fprintf(r, "\n```text\n%s\n```\n", strings.Join(parts, "\n\n"))
	if cmd.HasSubCommands() {
		r.WriteString("\n")
	}
	if cmd.Name() == "run-op" {
		for _, t := range schema.OperationTypes() {
			name := spelling.Of(t)
			fmt.Fprintf(r, "- `%s` is [`%s`](#ichor-%s)\n", strings.TrimSpace("run-op "+string(t.Kind)+" "+t.Action), name,
				strings.ReplaceAll(strings.TrimSuffix(name, " --live"), " ", "-"))
		}
		return
	}
	children := cmd.Commands()
	for _, child := range children {
		fmt.Fprintf(r, "- [%s](#%s)\n", child.Name(), anchor(child))
	}
	for _, child := range children {
		r.add(child)
	}
}

func anchor(cmd *cobra.Command) string { return strings.ReplaceAll(cmd.CommandPath(), " ", "-") }

func TestVocabulary_EveryOperationHasACommand(t *testing.T) {
	for _, operation := range schema.OperationTypes() {
		cmd := parsed(t, spelling.Of(operation))
		require.True(t, cmd.IsAvailableCommand() && !cmd.HasSubCommands() && strings.HasPrefix("ichor "+spelling.Of(operation), cmd.CommandPath()), spelling.Of(operation))
	}
}

func TestVocabulary_NothingIsHidden(t *testing.T) {
	var unlisted []string
	var visit func(cmd *cobra.Command)
	visit = func(cmd *cobra.Command) {
		if cmd.Hidden || cmd.Deprecated != "" || len(cmd.Aliases) > 0 {
			unlisted = append(unlisted, cmd.CommandPath())
		}
		cmd.LocalFlags().VisitAll(func(flag *pflag.Flag) {
			if flag.Hidden || flag.ShorthandDeprecated != "" {
				unlisted = append(unlisted, cmd.CommandPath()+" --"+flag.Name)
			}
		})
		for _, child := range cmd.Commands() {
			visit(child)
		}
	}
	visit(parsed(t, ""))
	require.Equal(t, []string{"ichor kubeconfig --exec-credential"}, unlisted, "only saved kubeconfigs may use an unlisted spelling")
}

// Only the help of run-op may name its commands, which repeat others.
func TestVocabulary_OneSpellingInMessages(t *testing.T) {
	other := regexp.MustCompile(`["' ]ichor run-op \w`)
	require.NoError(t, filepath.WalkDir("../..", func(name string, entry fs.DirEntry, err error) error {
		if entry.IsDir() && slices.Contains([]string{"bin", "testdata", ".git"}, entry.Name()) {
			return fs.SkipDir
		}
		if err != nil || !slices.Contains([]string{".go", ".yaml", ".html", ".tmpl"}, filepath.Ext(name)) || strings.HasSuffix(name, "_test.go") || entry.Name() == "runop.go" {
			return err
		}
		text, err := os.ReadFile(name)
		require.Empty(t, other.FindString(string(text)), name)
		require.False(t, strings.Contains(string(text), "NormalizeFunc("), "%s gives a flag a name that its help lacks", name)
		return err
	}))
}

func TestHelp_NamesSharedFlagsWithoutDescribingThem(t *testing.T) {
	reboot := parsed(t, "node reboot")
	own, shared, _ := strings.Cut(root.FlagHelp(reboot, root.SharedFlags(reboot.Root()), 0), "Shared Flags")
	require.Contains(t, own, "--skip-drain")
	require.NotContains(t, own, "--state-region")
	require.Contains(t, shared, "--state-region")
	require.NotContains(t, shared, "region of the bucket")
	require.Contains(t, root.SharedFlagsText(reboot.Root()), "region of the bucket")

	agent := parsed(t, "agent")
	own, _, _ = strings.Cut(root.FlagHelp(agent, root.SharedFlags(agent.Root()), 0), "Shared Flags")
	require.Contains(t, own, "--repo", "it has another meaning there")
}
