package setupcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/author/importer"
	"ichor.maesh.dev/cmd/ichor/internal/author/importer/talhelper"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/talos"
)

// maxImportFile bounds each input of an import.
const maxImportFile = 16 << 20

func ImportCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "import",
		Short: "Write a fleet for an existing cluster",
		Long: `Writes a fleet that renders the same machine configs as an existing cluster. Secrets are encrypted
with age. An import only reads from nodes, and writes nothing if it fails.

Without --recipient and --age-identity-out, a fleet that has an agent keeps the recipients that its
clusters share. Any other gets a new identity.

Without --observe, Ichor takes control of the machines when you run 'ichor apply' or the agent.

If you are not sure which command reads a file, run 'ichor import FILE'.`,
		Args: cobra.ArbitraryArgs,
		RunE: redirectImport,
	}
	cmd.AddCommand(importBackupCommand(a), importClusterCommand(a), importConfigsCommand(a), importTalhelperCommand(a), importTopfCommand(a))
	return cmd
}

func importClusterCommand(a *cli.App) *cobra.Command {
	var options importer.ClusterOptions
	var file string
	cmd := &cobra.Command{
		Use:   "cluster --talosconfig FILE --out DIR",
		Short: "Import a running cluster, whatever created it",
		Long: `Reads the secrets, configs, versions and UUIDs of a running cluster. Nodes are found through the
talosconfig, cluster discovery and etcd. Each must be directly reachable.`,
		Example: `  ichor import cluster --talosconfig ~/.talos/config --out fleet --observe --save-config --commit`,
		Args:    cobra.NoArgs,
	}
	flags := cmd.Flags()
	flags.StringVar(&file, "talosconfig", "", "talosconfig with the os:admin role")
	flags.StringVar(&options.Context, "context", "", "context of the talosconfig (default: the current one)")
	flags.StringSliceVar(&options.Nodes, "nodes", nil, "addresses of all nodes to import (default: discover them)")
	return importFrom(a, cmd, "", func(ctx context.Context, _ []string) (_ *importer.Source, err error) {
		if file == "" {
			return nil, failure.New(errors.New("--talosconfig is required"), "talosctl keeps its own in ~/.talos/config")
		}
		if options.Talosconfig, err = readTalosconfig(file); err != nil {
			return nil, err
		}
		return importer.ReadCluster(ctx, options)
	})
}

func importTalhelperCommand(a *cli.App) *cobra.Command {
	options := talhelper.Options{Getenv: a.Getenv, ReadFile: readImportFile}
	var offline bool
	cmd := &cobra.Command{
		Use:   "talhelper TALCONFIG --out DIR",
		Short: "Import a talconfig.yaml with its variables, secrets and patches",
		Long: `Reads a talconfig.yaml and the talenv, talsecret and patch files that belong to it. SOPS files are
decrypted with your sops program. The nodes are asked for their UUIDs and running versions.`,
		Example: `  ichor import talhelper talos/talconfig.yaml --out fleet
  ichor import talhelper talos/talconfig.yaml --out trial --new-secrets --age-identity-out trial.agekey`,
		Args: cobra.ExactArgs(1),
	}
	flags := cmd.Flags()
	flags.StringSliceVar(&options.EnvFiles, "env-file", nil, "file with variables (default: talenv[.sops].yaml beside TALCONFIG)")
	flags.StringVar(&options.SecretFile, "secret-file", "", "secrets bundle (default: talsecret[.sops].yaml beside TALCONFIG)")
	flags.StringSliceVar(&options.Public, "public", nil, "variable, or file that Git ignores or filters, whose values may be written in plain text (may be repeated)")
	flags.BoolVar(&offline, "offline", false, "do not contact the nodes; machines are written unapproved, without UUIDs")
	flags.BoolVar(&options.NewSecrets, "new-secrets", false, "generate a secrets bundle for a trial (implies --offline)")
	cmd.MarkFlagsMutuallyExclusive("new-secrets", "secret-file")
	return importFrom(a, cmd, "with its secrets and without --offline", func(ctx context.Context, args []string) (*importer.Source, error) {
		options.File, options.Decrypt, options.Private = args[0], importer.SOPS(ctx), importer.GitPrivate(ctx)
		source, err := talhelper.Read(ctx, options)
		if err != nil || offline || options.NewSecrets {
			return source, err
		}
		client := talos.NewClient(source.Bundle, talos.ClientOptions{Clock: a.Clock, ReadOnly: true})
		defer client.Close()
		return source, source.Identify(ctx, client)
	})
}

// importFrom adds the flags and steps that all sources share. online says how to import running machines.
func importFrom(a *cli.App, cmd *cobra.Command, online string, read func(context.Context, []string) (*importer.Source, error)) *cobra.Command {
	f := &initFlags{imports: true}
	var out string
	cmd.Flags().StringVar(&out, "out", "", "directory of the fleet; the cluster is written to clusters/NAME")
	cmd.Flags().StringVar(&f.cluster, "cluster", "", "name of the cluster in Ichor (default: its name in Talos)")
	cmd.Flags().BoolVar(&f.observe, "observe", false, "set spec.mode: observe, in which Ichor reports and takes backups but changes no machine")
	f.addRepository(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if out == "" {
			return failure.New(errors.New("--out is required"), "name the directory of the fleet, as in --out fleet")
		}
		if err := (&initFlags{cluster: cmp.Or(f.cluster, "default"), ci: f.ci}).check(); err != nil {
			return err
		}
		source, err := read(cmd.Context(), args)
		if err != nil {
			return err
		}
		fleet, err := importer.Build(cmd.Context(), source, importer.Options{Name: f.cluster, Now: a.Clock.Now(), Observe: f.observe})
		if err != nil {
			return failure.New(err, "nothing was written")
		}
		f.cluster = fleet.Name
		return writeImport(cmd.Context(), a, f, out, online, fleet)
	}
	return cmd
}

func writeImport(ctx context.Context, a *cli.App, f *initFlags, out, online string, fleet *importer.Fleet) error {
	place := filepath.Join(out, "clusters", fleet.Name)
	if _, err := os.Lstat(place); err == nil {
		return failure.New(fmt.Errorf("%s already exists", place), "choose another --out or --cluster")
	}
	dir, err := filepath.Abs(out)
	if err != nil {
		return err
	}
	if err := inheritRecipients(ctx, a, f, dir); err != nil {
		return err
	}
	keys, written, err := addCluster(ctx, a, f, dir, func(keys *initKeys) (map[string][]byte, error) { return fleet.Files(keys.recipients) })
	if err != nil {
		return err
	}
	for _, note := range fleet.Notes {
		fmt.Fprintf(a.Err, "note: %s\n", a.Clean(note))
	}
	fmt.Fprintf(a.Out, "Imported %s (%d approved) into %s.\n", plural.Count(fleet.Machines, "machine"), fleet.Approved, a.Clean(place))
	listFiles(a, written)
	if err := finishSetup(ctx, a, f, written); err != nil {
		return err
	}
	importNext(a, f, out, online, fleet, keys)
	return nil
}

// importNext prints what Ichor will do with the cluster, and the remaining steps.
func importNext(a *cli.App, f *initFlags, out, online string, fleet *importer.Fleet, keys *initKeys) {
	if keys.out != "" {
		fmt.Fprintf(a.Err, "Back up %s: it decrypts the secrets.\n", a.Clean(keys.out))
	}
	if fleet.Approved == 0 {
		cli.PrintCommand(a.Err, "\nNext, in %s:\n  ichor render MACHINE --age-identity %s", a.Clean(out), a.Clean(remedy.Quote(cmp.Or(keys.out, "FILE"))))
		fmt.Fprintf(a.Err, "To manage a running cluster, import again %s.\nTo install a new one, set uuid and 'approved: true' on its machines.\n", online)
		return
	}
	mode := "Ichor will take control: it applies a config to every machine, and undoes changes made with other tools.\n" +
		"To only observe the cluster, first add 'mode: observe' to the spec in %s.\n"
	if f.observe {
		mode = "Ichor will only observe the cluster, and change no machine.\nTo take control later, remove 'mode: observe' from %s.\n"
	}
	if fleet.HasContainers {
		mode = "Ichor will only observe the cluster, and change no machine.\nIt cannot manage containers, so keep 'mode: observe' in %s.\n"
	}
	fmt.Fprintf(a.Err, "\n"+mode+"\nNext, in %s:\n", "clusters/"+fleet.Name+"/cluster.yaml", a.Clean(out))
	printStart(a, f, keys, !f.setup.commit)
}
