package architecture

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// starters lists the product's functions that may start a program, and which one each starts.
var starters = map[string]string{
	"internal/git/gitexec.Command":            `"git"`,
	"cmd/ichor/internal/author/importer.SOPS": `"sops"`,
	"backup/internal/childprocess.Run":        "self",
	"cmd/ichor/internal/author/editor.Edit":   "e.command[0]",
}

// A git command that is built elsewhere inherits GIT_DIR from a hook, and reads the wrong repository.
func TestOneFunctionStartsGit(t *testing.T) {
	root := os.DirFS("../../..")
	found := map[string]string{}
	require.NoError(t, fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (within(name, development...) || name == "bin" || entry.Name() == "testdata"):
			return fs.SkipDir
		case entry.IsDir(), path.Ext(name) != ".go", strings.HasSuffix(name, "_test.go"):
			return nil
		}
		source, err := fs.ReadFile(root, name)
		for function, program := range startedPrograms(t, source) {
			found[path.Dir(name)+"."+function] = program
		}
		return err
	}))
	require.Equal(t, starters, found, "start git with gitexec.Command, and list any other program in this test")
}

// startedPrograms returns the expressions that name the programs which each function of a file starts.
func startedPrograms(t *testing.T, source []byte) map[string]string {
	file, err := parser.ParseFile(token.NewFileSet(), "", source, parser.SkipObjectResolution)
	require.NoError(t, err)
	imports := map[string]string{}
	for _, spec := range file.Imports {
		imported, _ := strconv.Unquote(spec.Path.Value) // The parser has checked it.
		name := path.Base(imported)
		if spec.Name != nil {
			name = spec.Name.Name
		}
		imports[name] = imported
	}
	// The position of the program among the arguments of each function.
	position := map[string]int{
		"os/exec.Command": 0, "os/exec.CommandContext": 1, "os.StartProcess": 0, "syscall.Exec": 0, "syscall.ForkExec": 0,
	}
	qualified := func(expr ast.Expr) string {
		qualifier, name, _ := strings.Cut(types.ExprString(expr), ".")
		return imports[qualifier] + "." + name
	}
	programs := map[string]string{}
	for _, declaration := range file.Decls {
		function := "var"
		if f, is := declaration.(*ast.FuncDecl); is {
			function = f.Name.Name
		}
		ast.Inspect(declaration, func(node ast.Node) bool {
			switch node := node.(type) {
			case *ast.CallExpr:
				if n, starts := position[qualified(node.Fun)]; starts {
					programs[function] += types.ExprString(node.Args[n])
				}
			case *ast.CompositeLit:
				if node.Type != nil && qualified(node.Type) == "os/exec.Cmd" {
					programs[function] += "exec.Cmd"
				}
			}
			return true
		})
	}
	return programs
}

func TestStartedPrograms(t *testing.T) {
	require.Equal(t, map[string]string{"a": `"git"`, "b": "path", "c": "exec.Cmd"}, startedPrograms(t, []byte(`package p
import run "os/exec"
func a() { run.Command("git", "status") }
func b() { run.CommandContext(ctx, path) }
func c() { _ = &run.Cmd{Path: "git"} }
func d() { run.LookPath("git") }`)))
}
