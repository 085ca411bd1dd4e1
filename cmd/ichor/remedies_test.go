package main

import (
	"fmt"
	"regexp"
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
