package root

import (
	"cmp"
	"fmt"
	"iter"
	"path"
	"regexp"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/command/restorecmd"
	"ichor.maesh.dev/cmd/ichor/internal/screen"
)

// helpGroup is a heading and the names, separated by spaces, that are listed under it.
type helpGroup struct{ title, patterns string }

var commandGroups = []helpGroup{
	{"Setup Commands:", "init import discover approve check config agent"},
	{"Repository Commands:", "validate plan render migrate secrets manifests policy schema schematic"},
	{"Cluster Commands:", "apply status history ui cluster node etcd operation support kubeconfig talosconfig"},
	{"Backup Commands:", "backup restore"},
	{"Advanced Commands:", "run-op state audit"},
}

var flagGroups = []helpGroup{
	{"Backup Flags:", "backup-* from s3-*"},
	{"Delivery Flags:", "no-push print via-state expires reason agent agent-token-file"},
	{"Signing Flags:", "key certificate *-signers verify-commits git-keyring"},
	{"Git Flags:", "repo branch remote watched offline path interval allow-rewind"},
	{"Git Credential Flags:", "git-* ssh-* known-hosts"},
	{"State Flags:", "state state-*"},
	{"Network Flags:", "node-proxy"},
	{"Web Flags:", "listen listen-* token-file tls-* client-ca host hook-secret-file oidc-allow oidc-client-secret-file oidc-redirect-url"},
	{"Reporting Flags:", "comment pull-request forge forge-* notify-* external-url"},
	{"Logging Flags:", "log-*"},
}

func groupOf(groups []helpGroup, name string) string {
	for _, group := range groups {
		for pattern := range strings.FieldsSeq(group.patterns) {
			if matches, _ := path.Match(pattern, name); matches {
				return group.title
			}
		}
	}
	return ""
}

// groupHelp lists commands and flags under headings. ICHOR_HELP_ALL=true also describes the shared flags.
func groupHelp(a *cli.App, root *cobra.Command) {
	for _, group := range commandGroups {
		root.AddGroup(&cobra.Group{ID: group.title, Title: group.title})
	}
	for _, cmd := range root.Commands() {
		cmd.GroupID = groupOf(commandGroups, cmd.Name())
	}
	root.AddCommand(sharedFlagsTopic(a))
	help := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		if screen.Columns(a.Out) == 0 {
			help(cmd, args)
			return
		}
		var text strings.Builder
		cmd.Long = unwrap(cmd.Long)
		cmd.SetOut(&text)
		help(cmd, args)
		before, after, _ := strings.Cut(text.String(), cmd.Example)
		fmt.Fprint(a.Out, before)
		fmt.Fprint(a.Data(), cmd.Example)
		fmt.Fprint(a.Out, after)
	})
	// A custom template would use reflection, which disables the linker's removal of unused methods.
	standard := root.UsageFunc()
	root.SetUsageFunc(func(cmd *cobra.Command) error {
		shared := SharedFlags(root)
		if a.Getenv("ICHOR_HELP_ALL") == "true" {
			shared = pflag.NewFlagSet("", pflag.ContinueOnError)
		}
		if cmd.HasSubCommands() && cmd.Flags().Lookup("state") == nil {
			return standard(cmd)
		}
		cmd.Printf("Usage:\n  %s\n", cmd.UseLine())
		for _, child := range cmd.Commands() {
			cmd.Printf("\nAvailable Commands:\n  %s  %s\n", child.Name(), child.Short)
		}
		if cmd.HasExample() {
			cmd.Printf("\nExamples:\n%s\n", cmd.Example)
		}
		cmd.Printf("\n%s", FlagHelp(cmd, shared, screen.Columns(a.Out)))
		return nil
	})
}

var paragraph = regexp.MustCompile(`(?m)^\S.*(?:\n(?:[^\s-]|-\S).*)+`)

// unwrap joins the lines of each paragraph, so that a terminal wraps them at its own width. It keeps
// indented lines and list items.
func unwrap(text string) string {
	return paragraph.ReplaceAllStringFunc(text, func(lines string) string { return strings.ReplaceAll(lines, "\n", " ") })
}

// GroupedFlags yields flags by heading, general flags first.
func GroupedFlags(all *pflag.FlagSet) iter.Seq2[string, *pflag.FlagSet] {
	sets := map[string]*pflag.FlagSet{}
	all.VisitAll(func(flag *pflag.Flag) {
		title := cmp.Or(cmp.Or(flag.Annotations[cli.GroupNote]...), groupOf(flagGroups, flag.Name), cli.GeneralFlags)
		if sets[title] == nil {
			sets[title] = pflag.NewFlagSet(title, pflag.ContinueOnError)
		}
		sets[title].AddFlag(flag)
	})
	titles := []string{cli.GeneralFlags, restorecmd.RecoverOnlyFlags, restorecmd.LiveOnlyFlags}
	for _, group := range flagGroups {
		titles = append(titles, group.title)
	}
	return func(yield func(string, *pflag.FlagSet) bool) {
		for _, title := range titles {
			if flags := sets[title]; flags != nil && !yield(title, flags) {
				return
			}
		}
	}
}
