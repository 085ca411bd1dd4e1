package main

import (
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/factory"
	"ichor.maesh.dev/internal/schematic"
	"ichor.maesh.dev/schema"
)

func (a *app) schematicCommand() *cobra.Command {
	var factoryURL string
	var versions []string
	var skipCheck bool
	push := &cobra.Command{
		Use:   "push FILE",
		Short: "Register a schematic with an Image Factory and print its ID",
		Long: `Registers the file that install.schematic names, so that machines can pull its installer. Run it
before you merge a new or changed schematic: validation and the agent never contact a factory.

Fails if the factory does not list an extension for the Talos versions that use the schematic, or
computes a different ID than Ichor.`,
		Example: "  ichor schematic push prod/schematic.yaml",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			data, err := readAtMost(args[0], schematic.MaxSize)
			if err != nil {
				return cannot(err, "name a schematic file")
			}
			client := &http.Client{Timeout: time.Minute}
			if extensions := schematic.Extensions(data); len(extensions) > 0 && !skipCheck {
				if len(versions) == 0 {
					versions = versionsUsing(args[0], data)
				}
				for _, version := range versions {
					err := factory.CheckExtensions(cmd.Context(), client, factoryURL, "v"+strings.TrimPrefix(version, "v"), extensions)
					if _, unlisted := errors.AsType[*factory.UnlistedError](err); unlisted {
						return answerNo(fmt.Errorf("%s: %w", args[0], err), "correct the file; for an old name that the factory still accepts, pass --skip-extension-check")
					}
					if err != nil {
						fmt.Fprintf(a.err, "warning: the extensions are not checked: %s\n", a.clean(err.Error()))
					}
				}
			}
			id, err := factory.Push(cmd.Context(), client, factoryURL, data)
			if mismatch := (*factory.MismatchError)(nil); errors.As(err, &mismatch) {
				return cannot(err, "remove install.schematic, and set install.image to the factory's installer followed by /"+mismatch.Remote)
			}
			if err != nil {
				return cannot(fmt.Errorf("cannot push %s: %w", args[0], err), "")
			}
			fmt.Fprintln(a.out, id)
			return nil
		},
	}
	push.Flags().StringVar(&factoryURL, "factory", "https://factory.talos.dev", "URL of the Image Factory; may contain user:password@")
	push.Flags().StringSliceVar(&versions, "talos-version", nil, "Talos versions to check the extensions for (default: those of the fleet that use FILE, or "+defaultTalosVersion+")")
	push.Flags().BoolVar(&skipCheck, "skip-extension-check", false, "register the schematic even if the factory does not list its extensions")
	cmd := &cobra.Command{Use: "schematic", Short: "Manage Image Factory schematics"}
	cmd.AddCommand(push)
	return cmd
}

// versionsUsing returns the Talos versions of the clusters and machines that install a schematic,
// in the repository around its file.
func versionsUsing(file string, data []byte) (versions []string) {
	id, _ := schematic.ID(data) // Push reports the error.
	dir, _ := filepath.Abs(filepath.Dir(file))
	fleet, _ := loadTree(repositoryAround(dir)) // Other files' problems do not matter here.
	for _, cluster := range fleet.Clusters {
		for _, m := range append(fleet.MachinesOf(cluster.Metadata.Name), &schema.TalosMachine{}) {
			if target := cluster.Spec.Target(m.Spec); target.Schematic == id && !slices.Contains(versions, target.Version) {
				versions = append(versions, target.Version)
			}
		}
	}
	if len(versions) == 0 {
		return []string{defaultTalosVersion}
	}
	return versions
}
