package scaffold

import (
	"fmt"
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
