package main

import (
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// typedFlags returns the values on the command line that say where the fleet, its state and its keys are.
// Those from the environment or the config file also reach the next command.
func typedFlags(cmd *cobra.Command) map[string][]string {
	typed := map[string][]string{}
	cmd.Flags().Visit(func(flag *pflag.Flag) {
		if !strings.HasPrefix(flag.Name, "state") && !slices.Contains([]string{"age-identity", "fleet", "path"}, flag.Name) {
			return
		}
		if list, is := flag.Value.(pflag.SliceValue); is {
			typed[flag.Name] = list.GetSlice()
		} else {
			typed[flag.Name] = []string{flag.Value.String()}
		}
	})
	return typed
}

// nextCommand returns a command line that works where the current one did.
func (a *app) nextCommand(line string) string {
	next, _, _ := (&app{terminal: a.terminal, getenv: a.getenv}).rootCommand().Find(strings.Fields(line)) // Callers name existing commands.
	for _, name := range slices.Sorted(maps.Keys(a.typed)) {
		for _, value := range a.typed[name] {
			if next.Flags().Lookup(name) != nil {
				line += " --" + name + " " + quoted(value)
			}
		}
	}
	return "ichor " + line
}
