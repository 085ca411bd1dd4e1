package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/change"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/localpath"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/locate"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/userconfig"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/watched"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/validate"
)

// FindFleet finds the fleet and its saved paths, for every command that reads one. It must run after
// the flags are filled.
func (a *App) FindFleet(cmd *cobra.Command, args []string) error {
	flags := cmd.Flags()
	paths, err := flags.GetStringSlice("path")
	if err != nil {
		paths = a.DefaultOf("path")
	}
	a.Paths = paths
	if !readsFleet(cmd) {
		return nil
	}
	if dir := namedFleet(cmd, args); dir != "" {
		a.Fleet = locate.Fleet{Dir: dir, Source: locate.Named}
	} else if err := a.useDefaultFleet(cmd, args); err != nil {
		return err
	}
	names := namedTargets(cmd, args)
	if len(names) == 0 || len(a.Paths) == 0 || flags.Lookup("path") != nil {
		return nil
	}
	// A saved path must not hide a second fleet of the repository from its backups and restores.
	if !declaresAll(os.DirFS(a.Fleet.Dir), change.Roots(a.Fleet.Dir, a.Paths), names) {
		a.Paths = nil
	}
	return nil
}

// declaresAll reports whether some directories have every named cluster or machine. It first reads the
// files whose paths have one of the names.
func declaresAll(tree fs.FS, roots, names []string) bool {
	named := func(file string) bool {
		return slices.ContainsFunc(names, func(name string) bool { return strings.Contains(file, name) })
	}
	for _, files := range []schema.LoadOption{schema.OnlyFiles(named), schema.Mentioning(names...)} {
		fleet, _ := schema.Load(tree, roots, files)
		if !slices.ContainsFunc(names, func(name string) bool { return !declares(fleet, name) }) {
			return true
		}
	}
	return false
}

// checkoutFlags returns the flags that select the fleet.
func checkoutFlags(cmd *cobra.Command) (flags []*pflag.Flag) {
	for _, flag := range []*pflag.Flag{workspaceFlag(cmd), cmd.Flags().Lookup("fleet")} {
		if flag != nil {
			flags = append(flags, flag)
		}
	}
	return flags
}

// workspaceFlag returns the flag -C, or nil if the command does not use it. A restore does so only with --live.
func workspaceFlag(cmd *cobra.Command) *pflag.Flag {
	if live, err := cmd.Flags().GetBool("live"); err == nil && !live {
		return nil
	}
	return cmd.Flags().ShorthandLookup("C")
}

// takesPath reports whether a command's optional argument is the fleet's directory.
func takesPath(cmd *cobra.Command) bool {
	return strings.Contains(cmd.Use, "[PATH") || strings.Contains(cmd.Use, "PATH]")
}

func readsFleet(cmd *cobra.Command) bool {
	changed := cmd.Flags().Changed
	// A bundle and a source of snapshots together replace the fleet.
	if changed("bundle") && (changed("from") || changed("file")) && !changed("fleet") {
		return false
	}
	return len(checkoutFlags(cmd)) > 0 || takesPath(cmd) || cmd.Name() == "discover"
}

// namedFleet returns the directory or URL that the user has named, or "".
func namedFleet(cmd *cobra.Command, args []string) string {
	for _, flag := range checkoutFlags(cmd) {
		if flag.Changed {
			return cmp.Or(flag.Value.String(), ".")
		}
	}
	if takesPath(cmd) && len(args) > 0 && !NamesCluster(cmd, args) {
		return cmp.Or(args[0], ".")
	}
	// Encrypted files need no fleet around them.
	if cmd.Name() == "rekey" && localpath.Exists("recipients.txt") {
		return "."
	}
	return ""
}

// searchFleet returns the fleet of this checkout, or else the saved one.
func (a *App) searchFleet(cmd *cobra.Command) locate.Fleet {
	search := locate.Search{Dir: ".", Paths: a.DefaultOf("path"), Home: userconfig.Home(a.Getenv)}
	if config := a.SavedConfig(); config != nil && !a.inGitHook() {
		search.Saved = watched.SavedCheckout(config)
	}
	if base := cmd.Flags().Lookup("base"); base != nil {
		search.Base = func(checkout *gitsource.Checkout) fs.FS {
			return change.BaseTree(checkout, base.Value.String(), a.Getenv)
		}
	}
	return search.Find()
}

// inGitHook reports whether Git has started the command. Its verdict must then be about that repository, and not the saved one.
func (a *App) inGitHook() bool { return a.Getenv("GIT_DIR") != "" || a.Getenv("GIT_INDEX_FILE") != "" }

// reportingCommands change nothing, and also work without a fleet.
var reportingCommands = []string{"audit", "check", "discover", "history", "status"}

// useDefaultFleet searches for the fleet, and makes it the default of the command's flags.
func (a *App) useDefaultFleet(cmd *cobra.Command, args []string) error {
	a.Fleet = a.searchFleet(cmd)
	if a.Fleet.Source == locate.Saved && !slices.Contains(reportingCommands, topCommand(cmd)) {
		fmt.Fprintf(a.Err, "Using the saved checkout %s.\n", a.Clean(a.Fleet.Dir))
	}
	if a.Fleet.Source == locate.Nowhere && needsFleet(cmd) {
		return a.noFleet(cmd, args)
	}
	for _, flag := range checkoutFlags(cmd) {
		// -C means the whole checkout, and reads its server, which can have a fleet that the checkout lacks.
		if flag.Shorthand == "C" && a.Fleet.Source != locate.Saved {
			continue
		}
		if err := flag.Value.Set(a.Fleet.Dir); err != nil {
			return err
		}
	}
	return nil
}

// needsFleet reports whether a command cannot work without a directory that has a fleet. The others
// can use the state or the Git server instead. A restore checks its mode first, and then reports a missing fleet.
func needsFleet(cmd *cobra.Command) bool {
	flags := cmd.Flags()
	if flags.ShorthandLookup("C") != nil || flags.Changed("explain") {
		return false
	}
	return cmd.Name() != "rights" && !slices.Contains(reportingCommands, topCommand(cmd))
}

// noFleet returns the error of a command that has found no fleet.
func (a *App) noFleet(cmd *cobra.Command, args []string) error {
	err := locate.ErrNotFound
	if config := a.SavedConfig(); config != nil && watched.SavedCheckout(config) != "" {
		err = fmt.Errorf("this directory has no fleet, and the saved checkout %s does not exist", watched.SavedCheckout(config))
	}
	if a.inGitHook() {
		return failure.New(errors.New("the working directory of this Git hook has no fleet"), "name a directory that has the fleet's files")
	}
	if takesPath(cmd) && NamesCluster(cmd, args) {
		err = fmt.Errorf("there is no directory or TalosCluster %s: %w", args[0], err)
	}
	name := "set --fleet DIR"
	switch {
	case takesPath(cmd):
		name = "name its directory"
	case cmd.Flags().Lookup("from") != nil:
		name += " or both --bundle and --from"
	}
	return failure.New(err, "run this in the fleet's checkout, "+name+", or run 'ichor config set checkout DIR'; 'ichor init' creates a fleet")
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

// LoadTree reads the fleet in a directory. File names are relative to that directory. If dir is
// empty, so is the fleet.
func LoadTree(dir string, saved ...string) (*schema.Fleet, []schema.Problem) {
	return schema.Load(os.DirFS(dir), change.Roots(dir, saved))
}

// LoadMachine finds a machine in a checkout. If it is missing, a file that cannot be read is the likely cause.
func LoadMachine(dir, cluster, name string, saved []string) (*schema.Fleet, *schema.TalosMachine, error) {
	fleet, problems := LoadTree(dir, saved...)
	machine, err := access.FindMachine(fleet, cluster, name)
	if err != nil && len(problems) > 0 {
		n := slices.IndexFunc(problems, func(p schema.Problem) bool { return p.Name == name || p.Kind == schema.KindCluster })
		err = failure.New(fmt.Errorf("cannot load the machine %s: %s", name, validate.FromProblems(problems)[max(n, 0)]), "'ichor validate' lists all mistakes")
	}
	return fleet, machine, err
}
