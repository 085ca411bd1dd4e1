package compat

import (
	"archive/zip"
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
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	module = "ichor.maesh.dev"
	root   = "../.."
)

// forEachRelease runs a subtest for each directory of testdata. Their names are Git revisions.
func forEachRelease(t *testing.T, test func(t *testing.T, release string)) {
	entries, err := os.ReadDir("testdata")
	require.NoError(t, err)
	require.NotEmpty(t, entries)
	for _, entry := range entries {
		t.Run(entry.Name(), func(t *testing.T) { test(t, entry.Name()) })
	}
}

func run(t *testing.T, dir, program string, args ...string) []byte {
	t.Helper()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	out, err := cmd.Output()
	require.NoError(t, err, "%s: %s", cmd, &stderr)
	return out
}

func releaseFiles(t *testing.T, release string) fs.FS {
	t.Logf("reading %s from Git history, which requires a full clone", release)
	archive := run(t, root, "git", "archive", "--format=zip", "-0", release)
	files, err := zip.NewReader(bytes.NewReader(archive), int64(len(archive)))
	require.NoError(t, err)
	return files
}

// dependencies imports other modules from the build cache. Releases use today's versions too,
// so nothing is downloaded or compiled for them.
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

// source is one version of the module, type-checked on demand.
type source struct {
	t        *testing.T
	files    fs.FS
	external types.Importer
	fset     *token.FileSet
	info     *types.Info
	packages map[string]*types.Package
	// errors are expected in a release whose dependencies have changed since. If one affects
	// its API, the type is invalid and apidiff reports a change.
	errors []error
}

func newSource(t *testing.T, files fs.FS, external types.Importer) *source {
	return &source{t: t, files: files, external: external, fset: token.NewFileSet(),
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
		config := types.Config{Importer: s, Error: func(err error) { s.errors = append(s.errors, err) }}
		s.packages[dir], _ = config.Check(path.Join(module, withoutGroups(dir)), s.fset, syntax, s.info)
	}
	return s.packages[dir]
}

// withoutGroups names an internal package by its internal directory and its last element. No outside
// program can import it, so it may move within that directory.
func withoutGroups(dir string) string {
	owner, _, internal := strings.Cut("/"+dir, "/internal/")
	if !internal {
		return dir
	}
	return path.Join(owner, "internal", path.Base(dir))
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

// public returns the packages that export something to other modules.
func (s *source) public() (packages []*types.Package) {
	require.NoError(s.t, fs.WalkDir(s.files, ".", func(dir string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.IsDir() {
			return err
		}
		_, err = fs.Stat(s.files, path.Join(dir, "go.mod"))
		otherModule := err == nil && dir != "."
		if otherModule || slices.Contains([]string{".git", "bin", "internal", "testdata"}, entry.Name()) {
			return fs.SkipDir
		}
		if p := s.load(dir); p.Name() != "main" && slices.ContainsFunc(p.Scope().Names(), token.IsExported) {
			packages = append(packages, p)
		}
		return nil
	}))
	return packages
}
