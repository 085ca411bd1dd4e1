package main

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"
)

var updateReference = flag.Bool("update-reference", false, "rewrite docs/cli.md")

const regenerate = "go test ./cmd/ichor -run TestReference -update-reference"

func TestReference_IsCurrent(t *testing.T) {
	const file = "../../docs/cli.md"
	page := &reference{seen: map[string]string{}}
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
		require.True(t, cmd.GroupID != "" || cmd.Name() == "version", "add %s to commandGroups", cmd.Name())
	}
}

func TestHelp_SeparatesRestoreModes(t *testing.T) {
	groups := maps.Collect(groupedFlags(parsed(t, "restore")))
	for title, name := range map[string]string{generalFlags: "snapshot", recoverOnlyFlags: "wipe", liveOnlyFlags: "key"} {
		require.NotNil(t, groups[title].Lookup(name), name)
	}
}

// reference renders help as Markdown. A repeated group of flags becomes a link to its first use.
type reference struct {
	strings.Builder
	seen map[string]string
}

func (r *reference) add(cmd *cobra.Command) {
	fmt.Fprintf(r, "\n## %s\n\n%s.\n", cmd.CommandPath(), cmd.Short)
	parts := []string{cmd.UseLine(), cmd.Long, cmd.Example}
	if cmd.HasSubCommands() {
		parts[0] = cmd.CommandPath() + " COMMAND"
	}
	var shared []string
	for title, flags := range groupedFlags(cmd) {
		text := title + "\n" + strings.TrimRight(flags.FlagUsages(), "\n")
		if first := r.seen[text]; first != "" && strings.Count(text, "\n") > 2 {
			shared = append(shared, fmt.Sprintf("[%s](#%s)", strings.TrimSuffix(title, ":"), first))
			continue
		}
		r.seen[text], parts = anchor(cmd), append(parts, text)
	}
	parts = slices.DeleteFunc(parts, func(part string) bool { return part == "" })
	fmt.Fprintf(r, "\n```text\n%s\n```\n", strings.Join(parts, "\n\n"))
	if len(shared) > 0 {
		fmt.Fprintf(r, "\nShared with other commands: %s.\n", strings.Join(shared, ", "))
	}
	if cmd.HasSubCommands() {
		r.WriteString("\n")
	}
	for _, child := range cmd.Commands() {
		fmt.Fprintf(r, "- [%s](#%s)\n", child.Name(), anchor(child))
	}
	for _, child := range cmd.Commands() {
		r.add(child)
	}
}

func anchor(cmd *cobra.Command) string { return strings.ReplaceAll(cmd.CommandPath(), " ", "-") }
