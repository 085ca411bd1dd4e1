package fleetdir

import (
	"fmt"
	"os"
	"path/filepath"

	"ichor.maesh.dev/cmd/ichor/internal/author/scaffold"
	"ichor.maesh.dev/internal/file/wholefile"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/schema"
)

// WriteSchemas writes KIND.json for each kind. A file is there whole, or as it was.
func WriteSchemas(dir string, kinds []string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return failure.New(fmt.Errorf("create the schema directory: %w", err), "")
	}
	for _, kind := range kinds {
		text, err := scaffold.KindSchema(kind)
		if err != nil {
			return err
		}
		name := filepath.Join(dir, kind+".json")
		if err := wholefile.Save(name, append(text, '\n'), 0o644, true); err != nil {
			return failure.New(fmt.Errorf("write the schema of %s: %w", kind, err), "")
		}
	}
	return nil
}

// missingSchemas returns the schemas that the generated documents name, unless the fleet has them.
func missingSchemas(fleet string) ([]File, error) {
	var files []File
	for _, kind := range []string{schema.KindCluster, schema.KindMachine, schema.KindBackup} {
		name := scaffold.SchemaDir + "/" + kind + ".json"
		if _, err := os.Lstat(filepath.Join(fleet, name)); err == nil {
			continue
		}
		text, err := scaffold.KindSchema(kind)
		if err != nil {
			return nil, err
		}
		files = append(files, File{Name: name, Data: append(text, '\n')})
	}
	return files, nil
}
