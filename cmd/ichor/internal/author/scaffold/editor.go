package scaffold

import (
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
)

// SchemaDir is the directory of a fleet that has the JSON Schemas. The loader skips dotfiles.
const SchemaDir = ".ichor/schemas"

// Patches get no schema, because Talos's does not know $patch.
var kindWithSchema = regexp.MustCompile(`(?m)^kind: (TalosCluster|TalosMachine|TalosEtcdBackup)$`)

// WithSchemaComment starts a generated document with the comment that selects its schema in an
// editor, and returns other files unchanged. name is the file's path in the fleet.
func WithSchemaComment(name string, data []byte) []byte {
	kind := kindWithSchema.FindSubmatch(data)
	if kind == nil {
		return data
	}
	comment := fmt.Appendf(nil, "# yaml-language-server: $schema=%s/%s.json\n", AtRoot(path.Dir(name), SchemaDir), kind[1])
	return slices.Concat(comment, data)
}

var schemaComment = regexp.MustCompile(`\A# yaml-language-server: \$schema=((?:\.\./)*)` + regexp.QuoteMeta(SchemaDir))

// FleetOf returns the directory whose schemas a file names in the comment of [WithSchemaComment].
// Both paths are from the top of the repository, and a directory outside it does not count.
func FleetOf(name string, data []byte) (fleet string, named bool) {
	up := schemaComment.FindSubmatch(data)
	if up == nil {
		return "", false
	}
	fleet = path.Join(path.Dir(name), string(up[1]))
	return fleet, fs.ValidPath(fleet)
}
