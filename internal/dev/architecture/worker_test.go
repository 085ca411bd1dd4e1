package architecture

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWorkerPartsOwnTheirFields(t *testing.T) {
	names, err := filepath.Glob("../../../reconcile/*.go")
	require.NoError(t, err)
	fset := token.NewFileSet()
	var files []*ast.File
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(fset, name, nil, parser.SkipObjectResolution)
		require.NoError(t, err)
		files = append(files, file)
	}
	require.GreaterOrEqual(t, len(partFields(files)), 5, "the worker's parts were not found")
	for _, use := range foreignFieldUses(files) {
		t.Errorf("%s: only the part that owns %s may use it; call one of its methods", fset.Position(use.Pos()), use.Sel.Name)
	}
}

// structFields returns the type of each named field of each struct.
func structFields(files []*ast.File) map[string]map[string]ast.Expr {
	structs := map[string]map[string]ast.Expr{}
	for _, file := range files {
		for node := range ast.Preorder(file) {
			spec, isType := node.(*ast.TypeSpec)
			if !isType {
				continue
			}
			if body, isStruct := spec.Type.(*ast.StructType); isStruct {
				structs[spec.Name.Name] = map[string]ast.Expr{}
				for _, field := range body.Fields.List {
					for _, name := range field.Names {
						structs[spec.Name.Name][name.Name] = field.Type
					}
				}
			}
		}
	}
	return structs
}

// partFields returns the fields of each part, by the name under which the worker and the other parts hold it.
func partFields(files []*ast.File) map[string]map[string]ast.Expr {
	structs := structFields(files)
	parts := map[string]map[string]ast.Expr{}
	for name, kind := range structs["worker"] {
		if pointer, isPointer := kind.(*ast.StarExpr); isPointer {
			if target, isLocal := pointer.X.(*ast.Ident); isLocal {
				parts[name] = structs[target.Name]
			}
		}
	}
	return parts
}

// foreignFieldUses returns the expressions of the form x.part.field. A part reaches its own fields through its receiver.
func foreignFieldUses(files []*ast.File) (uses []*ast.SelectorExpr) {
	parts := partFields(files)
	for _, file := range files {
		for node := range ast.Preorder(file) {
			field, isSelector := node.(*ast.SelectorExpr)
			if !isSelector {
				continue
			}
			if part, isNested := field.X.(*ast.SelectorExpr); isNested && parts[part.Sel.Name][field.Sel.Name] != nil {
				uses = append(uses, field)
			}
		}
	}
	return uses
}

func TestForeignFieldUses(t *testing.T) {
	const source = `package p
		type worker struct{ writer *stateWriter }
		type stateWriter struct{ owned bool }
		func (sw *stateWriter) owns() bool { return sw.owned }
		func (w *worker) good() bool { return w.writer.owns() }
		func (w *worker) bad() bool { return w.writer.owned }`
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, "p.go", source, parser.SkipObjectResolution)
	require.NoError(t, err)
	uses := foreignFieldUses([]*ast.File{file})
	require.Len(t, uses, 1)
	require.Equal(t, 6, fset.Position(uses[0].Pos()).Line)
}
