package compat

import (
	"bytes"
	"go/ast"
	"go/build"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	module = "ichor.maesh.dev"
	root   = "../.."
)

func run(t *testing.T, dir, program string, args ...string) []byte {
	t.Helper()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	out, err := cmd.Output()
	require.NoError(t, err, "%s: %s", cmd, &stderr)
	return out
}

// dependencies imports other modules from the build cache.
func dependencies(t *testing.T) types.Importer {
	format := `{{if not (and .Module .Module.Main)}}{{.ImportPath}}{{end}}`
	paths := strings.Fields(string(run(t, root, "go", "list", "-deps", "-f", format, "./...")))
	args := append([]string{"list", "-export", "-f", "{{.ImportPath}} {{.Export}}"}, paths...)
	exports := map[string]string{}
	for line := range strings.Lines(string(run(t, root, "go", args...))) {
		name, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		exports[name] = file
	}
	return importer.ForCompiler(token.NewFileSet(), "gc", func(name string) (io.ReadCloser, error) {
		return os.Open(exports[name])
	})
}

// source is the module, type-checked on demand.
type source struct {
	t        *testing.T
	files    fs.FS
	external types.Importer
	fset     *token.FileSet
	info     *types.Info
	packages map[string]*types.Package
}

func newSource(t *testing.T) *source {
	return &source{t: t, files: os.DirFS(root), external: dependencies(t), fset: token.NewFileSet(),
		info: &types.Info{Types: map[ast.Expr]types.TypeAndValue{}}, packages: map[string]*types.Package{}}
}

// Import implements types.Importer.
func (s *source) Import(name string) (*types.Package, error) {
	if dir, ok := strings.CutPrefix(name, module+"/"); ok {
		return s.load(dir), nil
	}
	return s.external.Import(name)
}

func (s *source) load(dir string) *types.Package {
	if s.packages[dir] == nil {
		syntax := s.parse(dir)
		checked, err := (&types.Config{Importer: s}).Check(path.Join(module, dir), s.fset, syntax, s.info)
		require.NoError(s.t, err)
		s.packages[dir] = checked
	}
	return s.packages[dir]
}

func (s *source) parse(dir string) (syntax []*ast.File) {
	target := build.Default
	target.JoinPath = path.Join
	target.OpenFile = func(name string) (io.ReadCloser, error) { return s.files.Open(name) }
	names, err := fs.Glob(s.files, path.Join(dir, "*.go"))
	require.NoError(s.t, err)
	for _, name := range names {
		built, err := target.MatchFile(dir, path.Base(name))
		require.NoError(s.t, err)
		if !built || strings.HasSuffix(name, "_test.go") {
			continue
		}
		text, err := fs.ReadFile(s.files, name)
		require.NoError(s.t, err)
		file, err := parser.ParseFile(s.fset, name, text, parser.SkipObjectResolution)
		require.NoError(s.t, err)
		syntax = append(syntax, file)
	}
	return syntax
}
