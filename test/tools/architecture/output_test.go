package architecture

import (
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// readers are the only ways to the text of a message and to a stored condition. The compiler enforces that.
var readers = []string{module + "problem/display", module + "statefile/readout"}

// TestDecisionsReadNoOutput keeps the code that decides on calls away from both.
func TestDecisionsReadNoOutput(t *testing.T) {
	const gateOutput = "reconcile/gate/output.go" // It writes the gate's errors, log and audit events.
	require.Equal(t, []string{gateOutput}, decidersThatImport(t, readers...))
}

// The reports show conditions and messages, so a decision could read both through them.
func TestDecisionsReadNoReport(t *testing.T) {
	const entry = "reconcile/decide/decide.go" // It records the verdict for the clusters that follow this one.
	require.Equal(t, []string{entry}, decidersThatImport(t, module+"reconcile/report"))
}

// decidersThatImport returns the files that decide on calls and import one of the packages.
func decidersThatImport(t *testing.T, packages ...string) (files []string) {
	for _, dir := range []string{"engine", "decide", "gate", "healthgate"} {
		files = append(files, importersOf(t, "reconcile/"+dir, packages)...)
	}
	return files
}

// importersOf returns the product's files below a directory that import one of the packages.
func importersOf(t *testing.T, dir string, packages []string) (files []string) {
	const root = "../../.."
	err := fs.WalkDir(os.DirFS(root), dir, func(name string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(root, name), nil, parser.ImportsOnly)
		if err != nil {
			return err
		}
		for _, spec := range file.Imports {
			if path, _ := strconv.Unquote(spec.Path.Value); within(path, packages...) {
				files = append(files, name)
			}
		}
		return nil
	})
	require.NoError(t, err)
	return files
}

// The migration must give the same result whatever happens to the types and the messages.
func TestMigrationImportsNothingOfIchor(t *testing.T) {
	require.Empty(t, importersOf(t, "statefile/internal/format1", []string{strings.TrimSuffix(module, "/")}))
}
