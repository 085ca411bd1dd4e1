package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/schema"
)

// completion gives the words that may stand at a place.
type completion = func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective)

// complete makes a completion of one argument out of what is committed in the checkout: a shell waits for it, so no server is asked.
func (a *App) complete(f *WorkspaceFlags, words func(fleet *schema.Fleet, cluster string) []string) completion {
	return func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		dir := namedFleet(cmd, nil)
		if dir == "" {
			dir = a.searchFleet(cmd).Dir
		}
		checkout, err := gitsource.OpenCheckout(dir)
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		head, err := checkout.Revision("HEAD")
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		paths := f.Paths
		if len(paths) == 0 { // The flags are not filled for a completion.
			paths = a.DefaultOf("path")
		}
		cluster, _ := cmd.Flags().GetString("cluster")
		// The shell keeps only the names that contain the typed text, so no other file need be decoded.
		if cluster == "" && typed != "" {
			mentioning, _ := access.LoadFleet(head.Tree, paths, schema.Mentioning(typed))
			found := words(mentioning, cluster)
			if slices.ContainsFunc(found, func(word string) bool { return strings.HasPrefix(word, typed) }) {
				return found, cobra.ShellCompDirectiveNoFileComp
			}
		}
		fleet, _ := access.FleetsIn(head.Tree, access.Scope{Paths: paths, Clusters: strings.Fields(cluster)}).Of(cluster) // A file that does not decode offers no name.
		if fleet.Incomplete {
			cobra.CompErrorln("cannot read all of HEAD: " + reconcile.ErrIncompleteFleet.Error())
		}
		return words(fleet, cluster), cobra.ShellCompDirectiveNoFileComp
	}
}

func (a *App) CompleteMachines(f *WorkspaceFlags, controlPlanes bool) completion {
	return a.complete(f, func(fleet *schema.Fleet, cluster string) []string {
		var words []string
		for _, m := range fleet.Machines {
			if cluster != "" && m.Spec.ClusterRef.Name != cluster || controlPlanes && m.Spec.Role != schema.RoleControlPlane {
				continue
			}
			words = append(words, cobra.CompletionWithDesc(m.Metadata.Name, a.Clean(string(m.Spec.Role)+" of "+m.Spec.ClusterRef.Name)))
		}
		return words
	})
}

func (a *App) CompleteBackups(f *WorkspaceFlags) completion {
	return a.complete(f, func(fleet *schema.Fleet, cluster string) []string {
		var words []string
		for _, b := range fleet.Backups {
			if cluster == "" || b.Spec.ClusterRef.Name == cluster {
				words = append(words, cobra.CompletionWithDesc(b.Metadata.Name, a.Clean("of "+b.Spec.ClusterRef.Name)))
			}
		}
		return words
	})
}

func (a *App) CompleteOperations(f *WorkspaceFlags) completion {
	return a.complete(f, func(fleet *schema.Fleet, cluster string) []string {
		var words []string
		for _, o := range fleet.Operations {
			if cluster == "" || o.Spec.ClusterRef.Name == cluster {
				words = append(words, o.Metadata.Name)
			}
		}
		return words
	})
}

// CompleteClusters makes every --cluster and CLUSTER argument of a command tree complete.
func (a *App) CompleteClusters(cmd *cobra.Command) {
	for _, child := range cmd.Commands() {
		a.CompleteClusters(child)
	}
	if top := topCommand(cmd); top == "init" || top == "import" { // They name a new cluster.
		return
	}
	names := a.complete(&WorkspaceFlags{}, func(fleet *schema.Fleet, _ string) []string {
		return fleet.ClusterNames()
	})
	if cmd.Flags().Lookup("cluster") != nil {
		// This fails only if the flag already has a completion.
		_ = cmd.RegisterFlagCompletionFunc("cluster", func(cmd *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
			return names(cmd, nil, typed)
		})
	}
	if !strings.Contains(cmd.Use, "CLUSTER") || cmd.ValidArgsFunction != nil {
		return
	}
	cmd.ValidArgsFunction = func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 && !strings.Contains(cmd.Use, "CLUSTER...") {
			return nil, cobra.ShellCompDirectiveDefault
		}
		words, directive := names(cmd, nil, typed)
		if takesPath(cmd) {
			directive = cobra.ShellCompDirectiveDefault
		}
		return slices.DeleteFunc(words, func(name string) bool { return slices.Contains(args, name) }), directive
	}
}
