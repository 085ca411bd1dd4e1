package main

import (
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ichor.maesh.dev/cmd/ichor/internal/change"
	"ichor.maesh.dev/cmd/ichor/internal/userconfig"
	"ichor.maesh.dev/schema"
)

// Every command finds the fleet in the same way. It starts at the directory that it is given, or
// else at the nearest one with a cluster. Within that, it reads only the saved paths, unless
// it names something that they lack.

// findFleet sets the default of --fleet and the saved paths. It must run after the flags are filled.
func (a *app) findFleet(cmd *cobra.Command, args []string) error {
	flags := cmd.Flags()
	a.paths = a.savedPaths(flags)
	// In a command that calls it --repo, the name is an alias, and the whole checkout is meant.
	if flag := flags.Lookup("fleet"); flag != nil && flag.Name == "fleet" && !flag.Changed {
		if err := flag.Value.Set(change.Enclosing(".")); err != nil {
			return err
		}
	}
	names := namedTargets(cmd, args)
	if len(names) == 0 || len(a.paths) == 0 || flags.Lookup("path") != nil {
		return nil
	}
	// A saved path must not hide a second fleet of the repository from its backups and restores.
	fleet, _ := loadTree(change.Enclosing(checkoutFlag(cmd)), a.paths...)
	if slices.ContainsFunc(names, func(name string) bool { return !declares(fleet, name) }) {
		a.paths = nil
	}
	return nil
}

// takesTargets matches the usage of a command that names clusters, machines or a directory.
var takesTargets = regexp.MustCompile(`(?:CLUSTER|MACHINE|PATH)(\.\.\.)?`)

// namedTargets returns the clusters, machines or directory that a command line names.
func namedTargets(cmd *cobra.Command, args []string) []string {
	if cluster := cmd.Flags().Lookup("cluster"); cluster != nil && cluster.Changed {
		return []string{cluster.Value.String()}
	}
	match := takesTargets.FindStringSubmatch(cmd.Use)
	if match == nil || len(args) == 0 {
		return nil
	}
	if isList := match[1] != ""; isList {
		return args
	}
	return args[:1]
}

// declares reports whether a fleet has a cluster or machine, even one that does not decode.
func declares(fleet *schema.Fleet, name string) bool {
	hasName := func(m *schema.TalosMachine) bool { return m.Metadata.Name == name }
	return fleet.ClusterFor("", name) == name || slices.ContainsFunc(fleet.Machines, hasName)
}

// savedPaths returns what --path is, or would be if the command had that flag.
func (a *app) savedPaths(flags *pflag.FlagSet) []string {
	if paths, err := flags.GetStringSlice("path"); err == nil {
		return paths
	}
	if paths := a.getenv(environmentName("path")); paths != "" {
		return strings.Split(paths, ",")
	}
	config, err := userconfig.Load(a.getenv)
	if err != nil {
		return nil // The commands that need the file have reported this.
	}
	if state := flags.Lookup("state"); state != nil && state.Changed && config.Differs("state", state.Value.String()) {
		return nil // The file is for another fleet.
	}
	return config.Get("path")
}

// loadTree reads the fleet in a directory. File names are relative to that directory.
func loadTree(dir string, saved ...string) (*schema.Fleet, []schema.Problem) {
	return schema.Load(os.DirFS(dir), change.Roots(dir, saved))
}
