package validatecmd

import (
	"fmt"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/author/fleetdir"
	"ichor.maesh.dev/cmd/ichor/internal/author/scaffold"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/schema"
)

func SchemaCommand(a *cli.App) *cobra.Command {
	var dir string
	cmd := &cobra.Command{
		Use:   "schema [KIND]",
		Short: "Print JSON Schemas for editors",
		Long: `Prints the JSON Schema (draft 2020-12) for one kind, or for all kinds. 'ichor init' and 'ichor import'
write the schemas to .ichor/schemas; refresh them with --dir after you upgrade Ichor. A YAML file
selects its schema with a relative path:

  # yaml-language-server: $schema=../../.ichor/schemas/TalosCluster.json`,
		Example:           "  ichor schema TalosMachine\n  ichor schema --dir .ichor/schemas",
		Args:              cobra.MaximumNArgs(1),
		ValidArgs:         schema.Kinds(),
		ValidArgsFunction: cobra.FixedCompletions(schema.Kinds(), cobra.ShellCompDirectiveNoFileComp),
		RunE: func(_ *cobra.Command, args []string) error {
			kinds := schema.Kinds()
			if len(args) == 1 {
				kinds = args
			}
			if dir != "" {
				return fleetdir.WriteSchemas(dir, kinds)
			}
			text, err := scaffold.CombinedSchema(kinds)
			if err != nil {
				return err
			}
			fmt.Fprintf(a.Data(), "%s\n", text)
			return nil
		},
	}
	cmd.Flags().StringVar(&dir, "dir", "", "write one file per kind to this directory")
	return cmd
}
