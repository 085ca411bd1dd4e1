package main

import (
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/locate"
	"ichor.maesh.dev/problem/remedy"
)

// typedFlags returns the values on the command line that say where the fleet, its state and its keys are.
// Those from the environment or the config file also reach the next command.
func typedFlags(cmd *cobra.Command) map[string][]string {
	typed := map[string][]string{}
	cmd.Flags().Visit(func(flag *pflag.Flag) {
		if !strings.HasPrefix(flag.Name, "state") && !slices.Contains([]string{"age-identity", "fleet", "path"}, flag.Name) {
			return
		}
		typed[flag.Name] = flagValues(flag)
	})
	return typed
}

// nextCommand returns a command line that works where the current one did.
func (a *app) nextCommand(line string) string {
	flags := remedy.Step{Command: a.typedFor(strings.Fields(line))}
	return strings.TrimSpace("ichor " + line + " " + flags.Line())
}

// withTypedFlags is nextCommand for a step of a remedy.
func (a *app) withTypedFlags(step remedy.Step) remedy.Step {
	if step.Runs("ichor") {
		step.Command = slices.Concat(step.Command, a.typedFor(step.Command[1:]))
	}
	if isElsewhere := a.typed["fleet"] != nil || a.fleet.Source == locate.Saved; isElsewhere && step.Runs("git") {
		step.Command = slices.Concat([]string{"git", "-C", a.fleet.Dir}, step.Command[1:])
	}
	return step
}

// typedFor returns those of the typed flags that another command accepts and lacks.
func (a *app) typedFor(args []string) (flags []string) {
	if len(a.typed) == 0 {
		return nil
	}
	next, _, _ := a.commandTree().Find(args) // An unknown command has none of the flags.
	for _, name := range slices.Sorted(maps.Keys(a.typed)) {
		if next.Flags().Lookup(name) == nil || slices.Contains(args, "--"+name) {
			continue
		}
		for _, value := range a.typed[name] {
			flags = append(flags, "--"+name, value)
		}
	}
	return flags
}
