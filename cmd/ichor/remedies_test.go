package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"ichor.maesh.dev/internal/reason"
)

// remedyPart matches a quoted command, or else a flag outside of quotes.
var remedyPart = regexp.MustCompile(`(?:^|[ (])(?:'([^']+)'|--([a-z-]+))`)

// checkRemedy parses each ichor command of a remedy. A flag on its own must be one of the agent.
func checkRemedy(remedy string) error {
	for _, part := range remedyPart.FindAllStringSubmatch(remedy, -1) {
		words := strings.Fields(part[1])
		if part[2] != "" {
			words = []string{"ichor", "agent"}
		} else if words[0] != "ichor" {
			continue
		}
		command, rest, err := (&app{terminal: &terminal{}, clock: clock.RealClock{}}).rootCommand().Find(words[1:])
		if err != nil {
			return err
		}
		if err := command.ParseFlags(rest); err != nil {
			return err
		}
		if command.HasSubCommands() || part[2] != "" && command.Flags().Lookup(part[2]) == nil {
			return fmt.Errorf("%s does not accept %q", command.CommandPath(), part[0])
		}
		if err := command.ValidateArgs(command.Flags().Args()); err != nil {
			return err
		}
	}
	return nil
}

func TestRemedies_NameRealCommands(t *testing.T) {
	commands := 0
	for kind := reason.Status; kind <= reason.Refusal; kind++ {
		for _, row := range kind.All() {
			commands += strings.Count(row.Remedy, "'ichor ")
			require.NoError(t, checkRemedy(row.RemedyFor("prod", "w-1")), row.Name)
		}
	}
	require.Greater(t, commands, 20)
	for _, wrong := range []string{"run 'ichor repair'", "run 'ichor node'", "run 'ichor node reboot'", "run 'ichor check --fix'", "start it with --fix"} {
		require.Error(t, checkRemedy(wrong), wrong)
	}
}

// textOf returns the text of a concatenation, with "1" for whatever is not a literal.
func textOf(node ast.Node) string {
	switch node := node.(type) {
	case *ast.BinaryExpr:
		return textOf(node.X) + textOf(node.Y)
	case *ast.BasicLit:
		text, _ := strconv.Unquote(node.Value)
		return text
	}
	return "1"
}

func TestRemedies_InMessagesNameRealCommands(t *testing.T) {
	verb, quoted := regexp.MustCompile(`%(\[\d+\])?[.\d]*[a-z]`), regexp.MustCompile(`'ichor [^']+'`)
	files, err := filepath.Glob("../../reconcile/internal/*/*.go")
	require.NoError(t, err)
	commands := 0
	for _, name := range files {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		require.NoError(t, err)
		ast.Inspect(file, func(node ast.Node) bool {
			if node == nil {
				return false
			}
			for _, command := range quoted.FindAllString(reason.Complete(verb.ReplaceAllString(textOf(node), "1"), "prod", "w-1"), -1) {
				commands++
				command = strings.Replace(command, " node 1 ", " node reboot ", 1)
				if err := checkRemedy(command); err != nil || regexp.MustCompile(` [A-Z]{4,}`).MatchString(command) {
					t.Errorf("%s: %s does not work as printed: %v", name, command, err)
				}
			}
			return true
		})
	}
	require.Greater(t, commands, 50)
}
