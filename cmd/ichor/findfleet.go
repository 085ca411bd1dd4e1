package main

import (
	"os"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ichor.maesh.dev/cmd/ichor/internal/change"
	"ichor.maesh.dev/cmd/ichor/internal/userconfig"
	"ichor.maesh.dev/schema"
)

// Every command finds the fleet in the same way. It starts at the directory that it is given, or
// else at the nearest one with a cluster. Within that, it reads only the saved paths.

// findFleet sets the default of --fleet and the saved paths. It must run after the flags are filled.
func (a *app) findFleet(cmd *cobra.Command) error {
	a.paths = a.savedPaths(cmd.Flags())
	// In a command that calls it --repo, the name is an alias, and the whole checkout is meant.
	if flag := cmd.Flags().Lookup("fleet"); flag != nil && flag.Name == "fleet" && !flag.Changed {
		return flag.Value.Set(change.Enclosing("."))
	}
	return nil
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
