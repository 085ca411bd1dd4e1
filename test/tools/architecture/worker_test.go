package architecture

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// parseReconcile parses the product code of package reconcile.
func parseReconcile(t *testing.T) (*token.FileSet, []*ast.File) {
	t.Helper()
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
	return fset, files
}

func parseSource(t *testing.T, source string) []*ast.File {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), "p.go", source, parser.SkipObjectResolution)
	require.NoError(t, err)
	return []*ast.File{file}
}

func TestWorkerPartsOwnTheirFields(t *testing.T) {
	fset, files := parseReconcile(t)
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
			if target, isLocal := pointer.X.(*ast.Ident); isLocal && target.Name != "Agent" {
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

func TestWorkerPartsDoNotHoldTheAgent(t *testing.T) {
	_, files := parseReconcile(t)
	require.Empty(t, agentHolders(files), "give the part only what it needs, in newWorker")
}

// agentHolders returns the types through which a part of the worker reaches the Agent, its Config or the worker.
func agentHolders(files []*ast.File) (holders []string) {
	types := map[string]ast.Expr{}
	for _, file := range files {
		for node := range ast.Preorder(file) {
			if spec, isType := node.(*ast.TypeSpec); isType {
				types[spec.Name.Name] = spec.Type
			}
		}
	}
	seen := map[string]bool{}
	var visit func(holder string)
	visit = func(holder string) {
		seen[holder] = true
		for _, name := range localNames(types[holder]) {
			switch {
			case slices.Contains([]string{"Agent", "Config", "worker"}, name):
				if holder != "worker" {
					holders = append(holders, holder)
				}
			case types[name] != nil && !seen[name]:
				visit(name)
			}
		}
	}
	visit("worker")
	return holders
}

// localNames returns the names of the types in a type that are not from another package.
func localNames(kind ast.Expr) (names []string) {
	ast.Inspect(kind, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.Field:
			names = append(names, localNames(node.Type)...)
			return false
		case *ast.SelectorExpr:
			return false
		case *ast.Ident:
			names = append(names, node.Name)
		}
		return true
	})
	return names
}

func TestAgentHolders(t *testing.T) {
	require.Equal(t, []string{"scope", "helper"}, agentHolders(parseSource(t, `package p
		type worker struct{ agent *Agent; writer *stateWriter; calls *callSender }
		type stateWriter struct{ *scope; worker int; git gitsource.Config }
		type scope struct{ agent *Agent }
		type callSender struct{ helpers []helper }
		type helper struct{ config Config }`)))
}

func TestOnlyStateWriterWritesTheState(t *testing.T) {
	_, files := parseReconcile(t)
	require.Contains(t, usersOf(files, "writableState"), "stateWriter.store")
	for _, user := range usersOf(files, "writableState") {
		require.True(t, strings.HasPrefix(user, "stateWriter."), "%s gets the writable state; add a method to stateWriter", user)
	}
	require.ElementsMatch(t, []string{"callSender.gate", "backupRunner.tend"}, usersOf(files, "lend"), "only the gate and the keeper write for the writer")
	// The marker of a restore is another object, and redactingStore wraps the writer's handle.
	others := []string{"restoreDriver.drive", "restoreDriver.endMarker", "redactingStore.Swap"}
	for _, user := range usersOf(files, "Swap", "Create", "TakeOver", "Begin", "FlushAudit") {
		require.True(t, strings.HasPrefix(user, "stateWriter.") || slices.Contains(others, user), "%s writes the state; add a method to stateWriter", user)
	}
}

// usersOf returns the functions that call a method with one of the names, as TYPE.METHOD or FUNCTION.
func usersOf(files []*ast.File, methods ...string) (users []string) {
	for _, file := range files {
		for _, declaration := range file.Decls {
			function, isFunction := declaration.(*ast.FuncDecl)
			if !isFunction || !callsAny(function, methods) {
				continue
			}
			name := function.Name.Name
			if function.Recv != nil {
				name = localNames(function.Recv.List[0].Type)[0] + "." + name
			}
			users = append(users, name)
		}
	}
	return users
}

func callsAny(function *ast.FuncDecl, methods []string) bool {
	for node := range ast.Preorder(function) {
		if call, isCall := node.(*ast.CallExpr); isCall {
			if method, isMethod := call.Fun.(*ast.SelectorExpr); isMethod && slices.Contains(methods, method.Sel.Name) {
				return true
			}
		}
	}
	return false
}

func TestUsersOf(t *testing.T) {
	require.Equal(t, []string{"callSender.settled", "helper"}, usersOf(parseSource(t, `package p
		func (cs *callSender) settled() { cs.secrets.writableState().Swap() }
		func (cs *callSender) act() { cs.secrets.knownState() }
		func helper(s StateStore) { s.Swap() }`), "Swap"))
}
