package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/scaffold"
	"ichor.maesh.dev/internal/file/wholefile"
	"ichor.maesh.dev/schema"
)

func (a *app) schemaCommand() *cobra.Command {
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
				return writeSchemas(dir, kinds)
			}
			text, err := combinedSchema(kinds)
			if err != nil {
				return err
			}
			fmt.Fprintf(a.out, "%s\n", text)
			return nil
		},
	}
	cmd.Flags().StringVar(&dir, "dir", "", "write one file per kind to this directory")
	return cmd
}

func kindSchema(kind string) ([]byte, error) {
	text, err := schema.JSONSchema(kind)
	if err != nil {
		return nil, usageError(err, "")
	}
	return text, nil
}

// writeSchemas writes KIND.json for each kind. A file is there whole, or as it was.
func writeSchemas(dir string, kinds []string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return cannot(fmt.Errorf("create the schema directory: %w", err), "")
	}
	for _, kind := range kinds {
		text, err := kindSchema(kind)
		if err != nil {
			return err
		}
		name := filepath.Join(dir, kind+".json")
		if err := wholefile.Save(name, append(text, '\n'), 0o644, true); err != nil {
			return cannot(fmt.Errorf("write the schema of %s: %w", kind, err), "")
		}
	}
	return nil
}

// missingSchemas returns the schemas that the generated documents name, unless the fleet has them.
func missingSchemas(fleet string) ([]initFile, error) {
	var files []initFile
	for _, kind := range []string{schema.KindCluster, schema.KindMachine, schema.KindBackup} {
		name := scaffold.SchemaDir + "/" + kind + ".json"
		if _, err := os.Lstat(filepath.Join(fleet, name)); err == nil {
			continue
		}
		text, err := kindSchema(kind)
		if err != nil {
			return nil, err
		}
		files = append(files, initFile{name: name, data: append(text, '\n')})
	}
	return files, nil
}

// combinedSchema gives one schema that asks of each document what its kind asks.
func combinedSchema(kinds []string) ([]byte, error) {
	if len(kinds) == 1 {
		return kindSchema(kinds[0])
	}
	var choices []any
	for _, kind := range kinds {
		text, err := kindSchema(kind)
		if err != nil {
			return nil, err
		}
		isKind := map[string]any{"properties": map[string]any{"kind": map[string]any{"const": kind}}, "required": []string{"kind"}}
		choices = append(choices, map[string]any{"if": isKind, "then": json.RawMessage(text)})
	}
	text, err := json.MarshalIndent(map[string]any{
		"$schema":    "https://json-schema.org/draft/2020-12/schema",
		"title":      "A document of a fleet repository",
		"type":       "object",
		"required":   []string{"apiVersion", "kind"},
		"properties": map[string]any{"kind": map[string]any{"enum": kinds}},
		"allOf":      choices,
	}, "", "  ")
	if err != nil {
		return nil, cannot(fmt.Errorf("write the schema: %w", err), "")
	}
	return text, nil
}
