package setupcmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/author/importer"
	"ichor.maesh.dev/cmd/ichor/internal/author/importer/topf"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/internal/helper/failure"
)

func readImportFile(name string) ([]byte, error) { return cli.ReadAtMost(name, maxImportFile) }

func readTalosconfig(name string) ([]byte, error) {
	text, err := readImportFile(name)
	if err != nil {
		return nil, err
	}
	if err := importer.ExpectFormat("cluster", name, text); err != nil {
		return nil, fmt.Errorf("the file is not a talosconfig: %w", err)
	}
	return text, nil
}

func importFiles(ctx context.Context, public []string) importer.Files {
	return importer.Files{ReadFile: readImportFile, Decrypt: importer.SOPS(ctx), Private: importer.GitPrivate(ctx), Public: public}
}

// redirectImport refuses an argument that is not a subcommand. For a file of a known tool, it names the way in.
func redirectImport(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return cmd.Help()
	}
	if text, err := readImportFile(args[0]); err == nil {
		if format := importer.Recognize(text); format != nil {
			return format.Redirect(args[0])
		}
	}
	return cli.Mistyped(cmd, args, &cli.UnknownCommandError{Holder: cmd, Name: args[0]})
}

func importTopfCommand(a *cli.App) *cobra.Command {
	var options topf.Options
	var cluster importer.ClusterOptions
	var talosconfig string
	var public []string
	cmd := &cobra.Command{
		Use:   "topf FILE (--talosconfig FILE | --rendered DIR) --out DIR",
		Short: "Import a topf.yaml with its patch files, templates and data",
		Long: `Takes the configs from the running nodes or from the output of 'topf render', and their structure from
topf's files. Patch files keep their names and comments, and data and simple templates become values
and expressions. SOPS files are decrypted with your sops program; no provider is run.`,
		Example: `  ichor import topf talos/topf.yaml --talosconfig ~/.talos/config --out fleet
  ichor import topf talos/topf.yaml --rendered talos/output --out fleet`,
		Args: cobra.ExactArgs(1),
	}
	flags := cmd.Flags()
	flags.StringVar(&talosconfig, "talosconfig", "", "talosconfig with the os:admin role, as printed by 'topf talosconfig'")
	flags.StringVar(&cluster.Context, "context", "", "context of the talosconfig (default: the current one)")
	flags.StringSliceVar(&cluster.Nodes, "nodes", nil, "addresses of all nodes to import (default: those in FILE)")
	flags.StringVar(&options.Rendered, "rendered", "", "output of 'topf render'; no node is contacted, and machines are written unapproved")
	flags.StringSliceVar(&public, "public", nil, "setting such as nodes.ip or data.vip, or file, whose values may be written in plain text (may be repeated)")
	for _, name := range []string{"talosconfig", "context", "nodes"} {
		cmd.MarkFlagsMutuallyExclusive("rendered", name)
	}
	return importFrom(a, cmd, "with --talosconfig instead of --rendered", func(ctx context.Context, args []string) (*importer.Source, error) {
		options.File, options.Files = args[0], importFiles(ctx, public)
		if info, err := os.Stat(options.File); err == nil && info.IsDir() {
			options.File = filepath.Join(options.File, "topf.yaml")
		}
		options.Name, _ = flags.GetString("cluster")
		options.ReadNodes = func(addresses []string) (_ *importer.Source, err error) {
			if talosconfig == "" {
				return nil, failure.New(errors.New("--talosconfig or --rendered is required"),
					"'topf talosconfig' prints a talosconfig for the running nodes, and 'topf render' writes the configs to the directory output")
			}
			if cluster.Talosconfig, err = readTalosconfig(talosconfig); err != nil {
				return nil, err
			}
			if len(cluster.Nodes) == 0 {
				cluster.Nodes = addresses
			}
			return importer.ReadCluster(ctx, cluster)
		}
		return topf.Read(ctx, options)
	})
}

func importConfigsCommand(a *cli.App) *cobra.Command {
	options := importer.ConfigsOptions{Addresses: map[string][]string{}}
	var addresses, public []string
	cmd := &cobra.Command{
		Use:   "configs DIR --out DIR",
		Short: "Import machine configs that another tool has rendered",
		Long: `Reads the full machine configs in a directory, as written by talosctl, talm, minijinja, Terraform or
any other tool. No node is contacted, so machines are written unapproved, without UUIDs.`,
		Example: `  ichor import configs rendered --out fleet
  ichor import configs . --address controlplane.yaml=10.0.0.1 --address worker.yaml=10.0.0.2,10.0.0.3 --out fleet`,
		Args: cobra.ExactArgs(1),
	}
	flags := cmd.Flags()
	flags.StringArrayVar(&addresses, "address", nil, "FILE=ADDRESS,... for the machines that use a config (default: its static address or hostname; may be repeated)")
	flags.StringVar(&options.TalosVersion, "talos-version", "", "Talos version of the machines whose installer does not name one")
	flags.StringSliceVar(&public, "public", nil, "ignored or encrypted file or directory whose settings may be written in plain text (may be repeated)")
	return importFrom(a, cmd, "with 'ichor import cluster'", func(ctx context.Context, args []string) (*importer.Source, error) {
		for _, entry := range addresses {
			file, list, _ := strings.Cut(entry, "=")
			if file == "" || list == "" {
				return nil, failure.New(fmt.Errorf("--address %s does not name a file and an address", entry), "write it as in --address worker.yaml=10.0.0.2")
			}
			options.Addresses[filepath.Base(file)] = append(options.Addresses[filepath.Base(file)], strings.Split(list, ",")...)
		}
		options.Dir, options.Files = args[0], importFiles(ctx, public)
		if text, err := readImportFile(options.Dir); err == nil {
			if format := importer.Recognize(text); format != nil {
				return nil, format.Redirect(options.Dir)
			}
		}
		return importer.ReadConfigs(ctx, options)
	})
}
