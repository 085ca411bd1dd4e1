package main

import (
	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/access"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/schema"
)

// completion gives the words that may stand at a place.
type completion = func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective)

// complete makes a completion of one argument out of what is committed in the checkout: a shell waits for it, so no server is asked.
func (a *app) complete(f *workspaceFlags, words func(fleet *schema.Fleet, cluster string) []string) completion {
	return func(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		dir := f.Repo
		if !cmd.Flags().Changed("repo") {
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
		fleet, _ := access.LoadFleet(head.Tree, f.Paths)
		cluster, _ := cmd.Flags().GetString("cluster")
		return words(fleet, cluster), cobra.ShellCompDirectiveNoFileComp
	}
}

func (a *app) completeMachines(f *workspaceFlags, controlPlanes bool) completion {
	return a.complete(f, func(fleet *schema.Fleet, cluster string) []string {
		var words []string
		for _, m := range fleet.Machines {
			if cluster != "" && m.Spec.ClusterRef.Name != cluster || controlPlanes && m.Spec.Role != schema.RoleControlPlane {
				continue
			}
			words = append(words, cobra.CompletionWithDesc(m.Metadata.Name, a.clean(string(m.Spec.Role)+" of "+m.Spec.ClusterRef.Name)))
		}
		return words
	})
}

func (a *app) completeBackups(f *workspaceFlags) completion {
	return a.complete(f, func(fleet *schema.Fleet, cluster string) []string {
		var words []string
		for _, b := range fleet.Backups {
			if cluster == "" || b.Spec.ClusterRef.Name == cluster {
				words = append(words, cobra.CompletionWithDesc(b.Metadata.Name, a.clean("of "+b.Spec.ClusterRef.Name)))
			}
		}
		return words
	})
}

func (a *app) completeOperations(f *workspaceFlags) completion {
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
