package scaffold

import (
	"bytes"
	_ "embed"
	"io/fs"

	"ichor.maesh.dev/internal/file/boundedfile"
)

// Renovate is a Renovate configuration that tracks the versions of every cluster.
//
//go:embed templates/renovate.json
var Renovate []byte

// FindRenovate returns the name of a repository's Renovate configuration, or "", and whether that
// already tracks the clusters.
func FindRenovate(repository fs.FS) (name string, tracks bool) {
	names := []string{".renovaterc", "package.json"}
	for _, base := range []string{"renovate", ".github/renovate", ".gitlab/renovate", ".renovaterc"} {
		names = append(names, base+".json", base+".jsonc", base+".json5")
	}
	for _, name := range names {
		text, err := boundedfile.ReadFS(repository, name)
		if err == nil && (name != "package.json" || bytes.Contains(text, []byte(`"renovate": {`))) {
			return name, bytes.Contains(text, []byte("versions of Ichor clusters"))
		}
	}
	return "", false
}
