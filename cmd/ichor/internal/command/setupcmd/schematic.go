package setupcmd

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/author/factory"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/localpath"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/schema/schematic"
)

func SchematicCommand(a *cli.App) *cobra.Command {
	var factoryURL, base string
	var versions []string
	var skipCheck bool
	push := &cobra.Command{
		Use:   "push [FILE | PATH]",
		Short: "Register schematics with an Image Factory, and check the Talos versions",
		Long: `Registers the files that install.schematic names, so that machines can pull their installers. Run it
before you merge a new schematic or Talos version: validation and the agent never contact a factory.

Given a fleet's directory or no argument, it sends each schematic to the factory that its image names.
It fails if that factory lacks a Talos version or an extension, or marks the version as broken. With a
base, it checks only the versions that change. A factory that does not answer is a warning.

Given a FILE, it registers that schematic with --factory and prints its ID.`,
		Example: "  ichor schematic push --base origin/main\n  ichor schematic push prod/schematic.yaml",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			client := &http.Client{Timeout: time.Minute}
			if len(args) == 0 {
				args = []string{a.Fleet.Dir}
			}
			if info, err := os.Stat(args[0]); err == nil && info.IsDir() {
				check := &factory.Check{Client: client, SkipExtensions: skipCheck}
				if factoryURL != factory.DefaultURL {
					check.Only = factoryURL
				}
				return pushFleet(cmd.Context(), a, check, args[0], base)
			}
			data, err := cli.ReadAtMost(args[0], schematic.MaxSize)
			if err != nil {
				return failure.New(err, "name a schematic file")
			}
			if extensions := schematic.Read(data).Extensions; len(extensions) > 0 && !skipCheck {
				if len(versions) == 0 {
					versions = versionsUsing(a, args[0], data)
				}
				for _, version := range versions {
					err := factory.CheckExtensions(cmd.Context(), client, factoryURL, "v"+strings.TrimPrefix(version, "v"), extensions)
					if _, unlisted := errors.AsType[*factory.UnlistedError](err); unlisted {
						return failure.Refuse(fmt.Errorf("%s: %w", args[0], err), "correct the file; for an old name that the factory still accepts, pass --skip-extension-check")
					}
					if err != nil {
						fmt.Fprintf(a.Err, "warning: the extensions are not checked: %s\n", a.Clean(err.Error()))
					}
				}
			}
			id, err := factory.Push(cmd.Context(), client, factoryURL, data)
			if mismatch := (*factory.MismatchError)(nil); errors.As(err, &mismatch) {
				return failure.New(err, "remove install.schematic, and set install.image to the factory's installer followed by /"+mismatch.Remote)
			}
			if err != nil {
				return failure.New(fmt.Errorf("cannot push %s: %w", args[0], err), "")
			}
			fmt.Fprintln(a.Out, id)
			return nil
		},
	}
	push.Flags().StringVar(&factoryURL, "factory", factory.DefaultURL, "URL of the Image Factory; may contain user:password@. For a fleet, another URL skips the images of other factories")
	push.Flags().StringVar(&base, "base", "", "Git revision that the fleet's change is compared with (default: detected in CI)")
	push.Flags().StringSliceVar(&versions, "talos-version", nil, "Talos versions to check the extensions for (default: those of the fleet that use FILE, or "+DefaultTalosVersion+")")
	push.Flags().BoolVar(&skipCheck, "skip-extension-check", false, "register the schematic even if the factory does not list its extensions")
	cmd := &cobra.Command{Use: "schematic", Short: "Manage Image Factory schematics"}
	cmd.AddCommand(push)
	return cmd
}

// versionsUsing returns the Talos versions of the clusters and machines that install a schematic,
// in the repository around its file.
func versionsUsing(a *cli.App, file string, data []byte) (versions []string) {
	id, _ := schematic.ID(data) // Push reports the error.
	dir, _ := filepath.Abs(filepath.Dir(file))
	fleet, _ := cli.LoadTree(localpath.RepositoryAround(dir), a.Paths...) // Other files' problems do not matter here.
	for _, cluster := range fleet.Clusters {
		for _, m := range append(fleet.MachinesOf(cluster.Metadata.Name), &schema.TalosMachine{}) {
			if target := cluster.Spec.Target(m.Spec); target.Schematic == id && !slices.Contains(versions, target.Version) {
				versions = append(versions, target.Version)
			}
		}
	}
	if len(versions) == 0 {
		return []string{DefaultTalosVersion}
	}
	return versions
}
