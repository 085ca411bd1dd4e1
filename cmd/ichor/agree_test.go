package main

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"
	"sigs.k8s.io/yaml"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/command/root"
)

func eachCommand(cmd *cobra.Command, visit func(*cobra.Command)) {
	visit(cmd)
	for _, child := range cmd.Commands() {
		eachCommand(child, visit)
	}
}

func quietApp() (*cli.App, *bytes.Buffer) {
	out := &bytes.Buffer{}
	return &cli.App{Terminal: &cli.Terminal{Out: out, Err: &bytes.Buffer{}}, Clock: clock.RealClock{}, Getenv: func(string) string { return "" }}, out
}

func TestCommands_TakeAClusterBothWays(t *testing.T) {
	a, _ := quietApp()
	// These have other arguments, or --cluster names a cluster that they create.
	ambiguous := regexp.MustCompile(`^\S+ (\[?(MACHINE|OPERATION|FILE|NAME( \[FILE\])?$|DIR|ADDRESS|HOST|BACKUP|talos\|))|^ichor import `)
	checked := 0
	eachCommand(root.Command(a), func(cmd *cobra.Command) {
		flag := cmd.Flags().Lookup("cluster")
		if flag == nil && !strings.Contains(cmd.Use, "CLUSTER") || ambiguous.MatchString(cmd.Use) || ambiguous.MatchString(cmd.CommandPath()+" ") && cmd.Parent().Name() == "import" {
			return
		}
		checked++
		require.NotNil(t, flag, "%s has no --cluster", cmd.CommandPath())
		require.Contains(t, cmd.Use, "CLUSTER", cmd.CommandPath())
		require.NoError(t, cmd.ValidateArgs([]string{"prod"}), cmd.CommandPath())
		require.NoError(t, cmd.Flags().Set("cluster", "prod"))
		require.NoError(t, cmd.ValidateArgs(nil), "%s --cluster prod", cmd.CommandPath())
	})
	require.Greater(t, checked, 20)
}

func TestCommands_TakeTheSameOutputFormats(t *testing.T) {
	a, _ := quietApp()
	checked := 0
	eachCommand(root.Command(a), func(cmd *cobra.Command) {
		flag := cmd.Flags().ShorthandLookup("o")
		for _, word := range []string{"text", "table", "json", "yaml", "xml"} {
			if flag == nil {
				return
			}
			checked++
			require.NoError(t, flag.Value.Set(word))
			if err := a.CheckOutput(cmd); word == "xml" {
				require.Error(t, err, cmd.CommandPath())
			} else {
				require.NoError(t, err, "%s -o %s", cmd.CommandPath(), word)
				require.Contains(t, flag.Annotations[cli.FormsNote], flag.Value.String())
			}
		}
	})
	require.Greater(t, checked, 150)
}

func TestOutput_YAMLHasTheFieldsOfTheJSON(t *testing.T) {
	printed := func(format string) string {
		a, out := quietApp()
		require.Equal(t, cli.ExitOK, root.Execute(t.Context(), a, []string{"version", "-o", format}))
		return out.String()
	}
	converted, err := yaml.YAMLToJSON([]byte(printed("yaml")))
	require.NoError(t, err)
	require.JSONEq(t, printed("json"), string(converted))
	require.NotContains(t, printed("yaml"), "{")
}

func TestCommands_NameBothClustersOfAConflict(t *testing.T) {
	for _, command := range []string{"apply", "backup list"} {
		a, _ := quietApp()
		require.NotEqual(t, cli.ExitOK, root.Execute(t.Context(), a, strings.Fields(command+" other --cluster prod")))
		require.Contains(t, a.Err.(*bytes.Buffer).String(), `the argument is "other", but --cluster is "prod"`, command)
	}
}

func TestCommands_EmptyClusterDoesNotSelectAll(t *testing.T) {
	for _, command := range []string{"apply", "plan", "validate", "status"} {
		a, _ := quietApp()
		cmd, _, err := root.Command(a).Find([]string{command})
		require.NoError(t, err)
		require.ErrorContains(t, cmd.ParseFlags([]string{"--cluster", ""}), "name a cluster", command)
	}
}

func TestOutput_FileGetsYAMLToo(t *testing.T) {
	a, _ := quietApp()
	file := filepath.Join(t.TempDir(), "findings")
	root.Execute(t.Context(), a, []string{"validate", "../../examples/single-node", "-o", "yaml", "--output-file", file})
	written, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Regexp(t, "(?m)^findings:", string(written))
}

func TestNextCommand_RepeatsTypedFlags(t *testing.T) {
	a, _ := quietApp()
	apply, _, err := root.Command(a).Find([]string{"apply"})
	require.NoError(t, err)
	require.NoError(t, apply.ParseFlags([]string{"--yes", "--state", "file:///my state", "--age-identity", "a,b", "--fleet", "f"}))
	a.Typed = cli.TypedFlags(apply)
	require.Equal(t, "ichor status --age-identity a --age-identity b --fleet f --state 'file:///my state'", a.NextCommand("status"))
	require.Equal(t, "ichor kubeconfig prod --age-identity a --age-identity b --fleet f", a.NextCommand("kubeconfig prod"))
}
