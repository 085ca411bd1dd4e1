package root

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/mitchellh/go-wordwrap"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/screen"
)

// SharedFlags returns the flags that many commands have. An operation's command has all of them.
func SharedFlags(root *cobra.Command) *pflag.FlagSet {
	shared := pflag.NewFlagSet("shared", pflag.ContinueOnError)
	shared.AddFlagSet(root.PersistentFlags())
	reboot, _, _ := root.Find([]string{"node", "reboot"}) // The command exists.
	reboot.Flags().VisitAll(func(flag *pflag.Flag) {
		if groupOf(flagGroups, flag.Name) != "" && shared.Lookup(flag.Name) == nil {
			shared.AddFlag(flag)
		}
	})
	return shared
}

// FlagHelp describes a command's own flags, and only names the shared ones. A flag with a shared
// name and another meaning is the command's own.
func FlagHelp(cmd *cobra.Command, shared *pflag.FlagSet, columns int) string {
	own, common := pflag.NewFlagSet("own", pflag.ContinueOnError), pflag.NewFlagSet("common", pflag.ContinueOnError)
	cmd.Flags().VisitAll(func(flag *pflag.Flag) {
		switch same := shared.Lookup(flag.Name); {
		case flag.Hidden:
		case same == nil || same.Usage != flag.Usage || same.DefValue != flag.DefValue:
			own.AddFlag(flag)
		case cmd.Root().PersistentFlags().Lookup(flag.Name) == nil: // Every command has those.
			common.AddFlag(flag)
		}
	})
	sections := describeFlags(own)
	if common.HasFlags() {
		var names []string
		common.VisitAll(func(flag *pflag.Flag) { names = append(names, "--"+flag.Name) })
		sections = append(sections, "Shared Flags, which 'ichor help flags' describes:\n"+wrapped(names, columns))
	}
	return strings.Join(sections, "\n")
}

func describeFlags(all *pflag.FlagSet) (sections []string) {
	for title, flags := range GroupedFlags(all) {
		sections = append(sections, title+"\n"+flagUsages(flags))
	}
	return sections
}

// flagUsages describes flags as pflag does, but without the [=true|false] that it adds to each switch.
func flagUsages(flags *pflag.FlagSet) string {
	shown := pflag.NewFlagSet("shown", pflag.ContinueOnError)
	flags.VisitAll(func(flag *pflag.Flag) {
		plain := *flag
		if flag.Value.Type() == "bool" {
			plain.Value = struct{ pflag.Value }{flag.Value} // This hides IsBoolFlag.
		}
		shown.AddFlag(&plain)
	})
	return shown.FlagUsages()
}

// wrapped returns words as indented lines. Help has a width even in a pipe, where a pager reads it.
func wrapped(words []string, columns int) string {
	lines := wordwrap.WrapString(strings.Join(words, " "), uint(cmp.Or(columns, 100)-2))
	return "  " + strings.ReplaceAll(lines, "\n", "\n  ") + "\n"
}

func SharedFlagsText(root *cobra.Command) string {
	return `Many commands accept these flags. Save the ones that you always use with 'ichor config set'.
With ICHOR_HELP_ALL=true, each command's help describes them too.

` + strings.Join(describeFlags(SharedFlags(root)), "\n")
}

// sharedFlagsTopic is 'ichor help flags'.
func sharedFlagsTopic(a *cli.App) *cobra.Command {
	topic := &cobra.Command{Use: "flags", Short: "Flags that many commands share"}
	topic.SetHelpFunc(func(cmd *cobra.Command, _ []string) {
		out, text := cmd.OutOrStdout(), SharedFlagsText(cmd.Root())
		if screen.Columns(a.Out) > 0 {
			out, text = a.Out, unwrap(text)
		}
		fmt.Fprint(out, text)
	})
	return topic
}
