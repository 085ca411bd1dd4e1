package main

import (
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/factory"
	"ichor.maesh.dev/internal/schematic"
)

func (a *app) schematicCommand() *cobra.Command {
	var factoryURL string
	push := &cobra.Command{
		Use:   "push FILE",
		Short: "Register a schematic with an Image Factory and print its ID",
		Long: `Registers the file that install.schematic names, so that machines can pull its installer. Run it
before you merge a new or changed schematic: validation and the agent never contact a factory.

Fails if the factory computes a different ID than Ichor.`,
		Example: "  ichor schematic push prod/schematic.yaml",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			data, err := readAtMost(args[0], schematic.MaxSize)
			if err != nil {
				return cannot(err, "name a schematic file")
			}
			id, err := factory.Push(cmd.Context(), &http.Client{Timeout: time.Minute}, factoryURL, data)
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
	cmd := &cobra.Command{Use: "schematic", Short: "Manage Image Factory schematics"}
	cmd.AddCommand(push)
	return cmd
}
