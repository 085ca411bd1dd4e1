package cli

import (
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/locate"
	"ichor.maesh.dev/problem/remedy"
)

// TypedFlags returns the values on the command line that say where the fleet, its state and its keys are.
// Those from the environment or the config file also reach the next command.
func TypedFlags(cmd *cobra.Command) map[string][]string {
	typed := map[string][]string{}
	cmd.Flags().Visit(func(flag *pflag.Flag) {
		if !strings.HasPrefix(flag.Name, "state") && !slices.Contains([]string{"age-identity", "fleet", "path"}, flag.Name) {
			return
		}
		typed[flag.Name] = FlagValues(flag)
	})
	return typed
}

// NextCommand returns a command line that works where the current one did.
func (a *App) NextCommand(line string) string {
	flags := remedy.Step{Command: a.typedFor(strings.Fields(line))}
	return strings.TrimSpace("ichor " + line + " " + flags.Line())
}

// withTypedFlags is nextCommand for a step of a remedy.
func (a *App) withTypedFlags(step remedy.Step) remedy.Step {
	if step.Runs("ichor") {
		step.Command = slices.Concat(step.Command, a.typedFor(step.Command[1:]))
	}
	if isElsewhere := a.Typed["fleet"] != nil || a.Fleet.Source == locate.Saved; isElsewhere && step.Runs("git") {
		step.Command = slices.Concat([]string{"git", "-C", a.Fleet.Dir}, step.Command[1:])
	}
	return step
}

// typedFor returns those of the typed flags that another command accepts and lacks.
func (a *App) typedFor(args []string) (flags []string) {
	if len(a.Typed) == 0 {
		return nil
	}
	next, _, _ := a.CommandTree().Find(args) // An unknown command has none of the flags.
	for _, name := range slices.Sorted(maps.Keys(a.Typed)) {
		if next.Flags().Lookup(name) == nil || slices.Contains(args, "--"+name) {
			continue
		}
		for _, value := range a.Typed[name] {
			flags = append(flags, "--"+name, value)
		}
	}
	return flags
}
