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

	"ichor.maesh.dev/cmd/ichor/internal/checkout/change"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/schema"
)

// Wherever it is unambiguous, a cluster can be named as an argument or with --cluster.

// noEnvironmentNote marks a flag that ignores its variable. For example, ICHOR_CLUSTER must not narrow
// a command that covers every cluster by default.
const noEnvironmentNote = "no-environment"

// clusterFilter refuses an empty name, so that an unset shell variable does not select every cluster.
type clusterFilter string

func (f *clusterFilter) String() string { return string(*f) }
func (f *clusterFilter) Type() string   { return "string" }

func (f *clusterFilter) Set(name string) error {
	if name == "" {
		return errors.New("name a cluster, or omit the flag")
	}
	*f = clusterFilter(name)
	return nil
}

func AddClusterFilter(flags *pflag.FlagSet, to *string) {
	flags.Var((*clusterFilter)(to), "cluster", "the cluster, instead of the argument; not read from the environment")
	flags.Lookup("cluster").Annotations = map[string][]string{noEnvironmentNote: {"true"}}
}

var clusterName = regexp.MustCompile(`^[a-z0-9]([-a-z0-9]*[a-z0-9])?$`)

// AlignCommands gives each command of a tree the form of naming a cluster that it lacks.
func AlignCommands(cmd *cobra.Command) {
	for _, child := range cmd.Commands() {
		AlignCommands(child)
	}
	_, usage, _ := strings.Cut(cmd.Use, " ")
	switch hasFlag := cmd.Flags().Lookup("cluster") != nil; {
	case cmd.RunE == nil:
	case !hasFlag && strings.Contains(usage, "CLUSTER"):
		var named string
		AddClusterFilter(cmd.Flags(), &named)
		rewriteArguments(cmd, func(args []string) ([]string, error) {
			if named != "" && !slices.Contains(args, named) {
				if len(args) == 1 && strings.Trim(usage, "[]") == "CLUSTER" {
					return nil, twoClusters(args[0], named)
				}
				args = append(slices.Clip(args), named)
			}
			return args, nil
		})
	case hasFlag && cmd.Parent().Name() == "backup" && usage == "[NAME]": // A snapshot's name has dots or capitals.
		cmd.Use = cmd.Name() + " [NAME | CLUSTER]"
		acceptCluster(cmd, func(arg string) bool { return clusterName.MatchString(arg) && arg != "latest" })
	case hasFlag && cmd.Parent().Name() != "import" && (usage == "" || strings.HasPrefix(usage, "--")): // There, --cluster names a new one.
		cmd.Use = strings.TrimSpace(cmd.Name() + " [CLUSTER] " + usage)
		acceptCluster(cmd, clusterName.MatchString)
	}
}

// acceptCluster makes a command's only argument its --cluster.
func acceptCluster(cmd *cobra.Command, is func(arg string) bool) {
	rewriteArguments(cmd, func(args []string) ([]string, error) {
		if len(args) != 1 || !is(args[0]) {
			return args, nil
		}
		if flag := cmd.Flags().Lookup("cluster"); flag.Changed && flag.Value.String() != args[0] {
			if strings.Contains(cmd.Use, "NAME") {
				return args, nil
			}
			return nil, twoClusters(args[0], flag.Value.String())
		}
		return nil, cmd.Flags().Set("cluster", args[0])
	})
}

var errTwoClusters = errors.New("two clusters are named")

func twoClusters(argument, flag string) error {
	return fmt.Errorf("%w: the argument is %q, but --cluster is %q", errTwoClusters, argument, flag)
}

// rewriteArguments changes the arguments before they are checked, which precedes reading the environment.
func rewriteArguments(cmd *cobra.Command, rewrite func([]string) ([]string, error)) {
	check, run := cmd.Args, cmd.RunE
	var rewritten []string
	cmd.Args = func(cmd *cobra.Command, args []string) (err error) {
		if rewritten, err = rewrite(args); err != nil || check == nil {
			return err
		}
		return check(cmd, rewritten)
	}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return run(cmd, rewritten) }
}

// NamesCluster reports whether the argument of a command that takes PATH | CLUSTER is a cluster,
// because it names no file.
func NamesCluster(cmd *cobra.Command, args []string) bool {
	if len(args) == 0 || !strings.Contains(cmd.Use, "CLUSTER") || cmd.Flags().Changed("cluster") {
		return false
	}
	_, err := os.Stat(args[0])
	return errors.Is(err, fs.ErrNotExist) && clusterName.MatchString(args[0])
}

// RequireCluster fails if a change does not concern the named cluster, so that a typo does not pass.
func RequireCluster(c *change.Change, name string) error {
	fleets := []*schema.Fleet{c.Proposal.Fleet, cmp.Or(c.Old, c.Proposal.Fleet)}
	hidesIt := func(p schema.Problem) bool { return p.Cluster == name } // The command reports these.
	if name == "" || slices.ContainsFunc(c.Proposal.Problems, hidesIt) || slices.ContainsFunc(fleets, func(f *schema.Fleet) bool { return f.Cluster(name) != nil }) {
		return nil
	}
	return failure.New(fmt.Errorf("there is no directory or TalosCluster %s", name), "check the name, and run the command in the fleet's repository")
}
