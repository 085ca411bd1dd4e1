package fleetdir

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"ichor.maesh.dev/backup/clustercopy"
	"ichor.maesh.dev/cmd/ichor/internal/author/scaffold"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/snapshots"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/schema"
)

// WriteCopies adds the copies to a directory, and returns the new files by cluster. It replaces no
// file, and leaves nothing behind if any cluster would end up with other files than its own.
func WriteCopies(dir string, copies []*snapshots.Files) (written map[string][]string, err error) {
	undo := &undoing{}
	defer func() {
		if err != nil {
			undo.run()
		}
	}()
	var expected []*clustercopy.Copy
	existing, _ := schema.Load(os.DirFS(dir), []string{"."}) // The directory may not exist yet.
	for _, cluster := range existing.Clusters {
		if own, err := clustercopy.Collect(existing, cluster.Metadata.Name); err == nil {
			expected = append(expected, own)
		}
	}
	written = map[string][]string{}
	for _, found := range copies {
		expected = append(expected, found.Copy)
		for _, name := range slices.Sorted(maps.Keys(found.Files)) {
			file := filepath.Join(dir, filepath.FromSlash(name))
			if _, err := os.Lstat(file); err == nil {
				continue
			}
			if err := cmp.Or(undo.makeFolder(filepath.Dir(file)), undo.write(file, found.Files[name], 0o644)); err != nil {
				return nil, notWritten(err)
			}
			written[found.Cluster] = append(written[found.Cluster], file)
		}
	}
	first := copies[0].Cluster
	alone := len(expected) == 1 && len(written[first]) == len(copies[0].Files)
	for _, found := range copies {
		schemas, err := writeNamedSchemas(undo, dir, found.Files)
		if err != nil {
			return nil, notWritten(err)
		}
		written[found.Cluster] = append(written[found.Cluster], schemas...)
	}
	if alone {
		return written, nil // Nothing was merged, so not even a file that this release refuses stops the recovery.
	}
	merged, _ := schema.Load(os.DirFS(dir), []string{"."})
	for _, want := range expected {
		if err := checkSameFiles(merged, want); err != nil {
			return nil, failure.Refuse(fmt.Errorf("cannot merge the files of cluster %s with the others: %w; nothing was written", want.Cluster, err),
				"recover each cluster with --cluster and a new --out, and merge the directories by hand")
		}
	}
	return written, nil
}

// writeNamedSchemas writes the editor's schemas, which a copy omits, for the fleets that init laid out.
func writeNamedSchemas(undo *undoing, dir string, files map[string][]byte) (written []string, _ error) {
	for name, data := range files {
		fleet, named := scaffold.FleetOf(name, data)
		if !named {
			continue
		}
		schemas, err := missingSchemas(filepath.Join(dir, fleet))
		if err != nil {
			return nil, err
		}
		for _, s := range schemas {
			file := filepath.Join(dir, fleet, s.Name)
			if err := cmp.Or(undo.makeFolder(filepath.Dir(file)), undo.write(file, s.Data, 0o644)); err != nil {
				return nil, err
			}
			written = append(written, file)
		}
	}
	return written, nil
}

func checkSameFiles(fleet *schema.Fleet, want *clustercopy.Copy) error {
	got, err := clustercopy.Collect(fleet, want.Cluster)
	if err != nil {
		return err
	}
	if differing := got.Differences(want); len(differing) > 0 {
		return fmt.Errorf("they differ in %s", plural.List(differing, 10))
	}
	return nil
}
