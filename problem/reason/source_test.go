package reason

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

// producers are the trees that write reasons into a status.
var producers = []string{"reconcile", "backup/keeper", "operation", "statefile/exclusion"}

var camelCase = regexp.MustCompile(`^[A-Z][a-z]+([A-Z][A-Za-z]+)*$`)

type use struct {
	kind Kind
	name string
}

// scanner finds the string literals that become a reason. It follows names, not types: a literal
// counts if it is given to a field, parameter, variable or constant named like a reason or a
// condition, directly or as the value of a constant or function. A comparison produces nothing.
type scanner struct {
	// slots has the names of the parameters of each function and the fields of each struct.
	slots map[string][][]string
	// values has the literals of each untyped constant, and those that each function returns.
	values map[string][]ast.Expr
	found  map[use]string
}

func scan(t *testing.T, source fs.FS, roots ...string) map[use]string {
	t.Helper()
	s, files, fset := scanner{map[string][][]string{}, map[string][]ast.Expr{}, map[use]string{}}, map[string]*ast.File{}, token.NewFileSet()
	for _, root := range roots {
		require.NoError(t, fs.WalkDir(source, root, func(name string, _ fs.DirEntry, err error) error {
			if err != nil || path.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go") {
				return err
			}
			text, err := fs.ReadFile(source, name)
			if err == nil {
				files[name], err = parser.ParseFile(fset, name, text, parser.SkipObjectResolution)
			}
			return err
		}))
	}
	for _, file := range files {
		ast.Inspect(file, s.declare)
	}
	for name, file := range files {
		for _, decl := range file.Decls {
			s.collect(name, decl)
		}
	}
	return s.found
}

func fieldNames(fields *ast.FieldList) (names []string) {
	if fields != nil {
		for _, field := range fields.List {
			for _, name := range field.Names {
				names = append(names, name.Name)
			}
		}
	}
	return names
}

func (s scanner) declare(node ast.Node) bool {
	switch n := node.(type) {
	case *ast.FuncDecl:
		s.slots[n.Name.Name] = append(s.slots[n.Name.Name], fieldNames(n.Type.Params))
		ast.Inspect(n, func(node ast.Node) bool {
			if r, ok := node.(*ast.ReturnStmt); ok && len(r.Results) > 0 {
				s.values[n.Name.Name] = append(s.values[n.Name.Name], r.Results[0])
			}
			return true
		})
	case *ast.AssignStmt:
		if closure, ok := n.Rhs[0].(*ast.FuncLit); ok {
			s.slots[lastName(n.Lhs[0])] = append(s.slots[lastName(n.Lhs[0])], fieldNames(closure.Type.Params))
		}
	case *ast.ValueSpec:
		for i, value := range n.Values {
			if n.Type == nil {
				s.values[n.Names[i].Name] = append(s.values[n.Names[i].Name], value)
			}
		}
	case *ast.TypeSpec:
		if structure, ok := n.Type.(*ast.StructType); ok {
			s.slots[n.Name.Name] = append(s.slots[n.Name.Name], fieldNames(structure.Fields))
		}
	}
	return true
}

// lastName returns x for x, a.x and x().
func lastName(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		return e.Sel.Name
	case *ast.CallExpr:
		return lastName(e.Fun)
	}
	return ""
}

func (s scanner) collect(file string, decl ast.Decl) {
	kind := Status
	if strings.HasPrefix(file, "backup/") {
		kind = Backup
	}
	give := func(kind Kind, slot string, value ast.Expr) {
		if slot = strings.ToLower(slot); strings.HasPrefix(slot, "condition") {
			kind = Condition
		} else if !strings.HasPrefix(slot, "reason") && !strings.HasSuffix(slot, "reason") {
			return
		}
		for _, value := range append([]ast.Expr{value}, s.values[lastName(value)]...) {
			if literal, ok := value.(*ast.BasicLit); ok {
				if name, _ := strconv.Unquote(literal.Value); camelCase.MatchString(name) {
					s.found[use{kind, name}] = file
				}
			}
		}
	}
	positional := func(kind Kind, callee string, n int, value ast.Expr) {
		for _, slots := range s.slots[callee] {
			if n < len(slots) {
				give(kind, slots[n], value)
			}
		}
	}
	ast.Inspect(decl, func(node ast.Node) bool {
		switch n := node.(type) {
		case *ast.ValueSpec:
			for i, value := range n.Values {
				if lastName(n.Type) == "Reason" {
					give(Refusal, "reason", value)
				} else {
					give(kind, n.Names[i].Name, value)
				}
			}
		case *ast.AssignStmt:
			for i, value := range n.Rhs {
				give(kind, lastName(n.Lhs[i]), value)
			}
		case *ast.CallExpr:
			for i, value := range n.Args {
				positional(kind, lastName(n.Fun), i, value)
			}
		case *ast.CompositeLit:
			kind := kind
			if typ, ok := n.Type.(*ast.SelectorExpr); ok && lastName(typ.X) == "keeper" {
				kind = Backup
			}
			for i, value := range n.Elts {
				if pair, ok := value.(*ast.KeyValueExpr); ok {
					give(kind, lastName(pair.Key), pair.Value)
				} else {
					positional(kind, lastName(n.Type), i, value)
				}
			}
		}
		return true
	})
}

// disagreements lists the reasons without a row, and the rows that nothing produces.
func disagreements(produced map[use]string, table func(Kind) []Info) (problems []string) {
	missing := maps.Clone(produced)
	for kind := Status; kind <= Refusal; kind++ {
		for _, row := range table(kind) {
			if _, ok := missing[use{kind, row.Name}]; !ok {
				problems = append(problems, fmt.Sprintf("nothing produces %s of %q, or it has two rows", row.Name, titles[kind]))
			}
			delete(missing, use{kind, row.Name})
		}
	}
	for u, file := range missing {
		problems = append(problems, fmt.Sprintf("%s produces %s, which has no row in %q", file, u.name, titles[u.kind]))
	}
	slices.Sort(problems)
	return problems
}

func TestTable_MatchesSource(t *testing.T) {
	produced := scan(t, os.DirFS("../.."), producers...)
	require.Empty(t, disagreements(produced, Kind.All))
}

func TestDisagreements(t *testing.T) {
	source := fstest.MapFS{
		"reconcile/a.go": {Data: []byte(`package a
			const conditionA, reasonB = "Cond", "Const"
			const refusedC operation.Reason = "Typed"
			type Verdict struct{ Reason, Message string }
			func report(machine, reason string) {}
			const stuck = "Indirect"
			func classify() string { return "Returned" }
			func f() {
				report("Ignored", "Argument")
				v := Verdict{"Positional", "Ignored"}
				v = Verdict{Reason: "Listed"}
				v.Reason = "Assigned"
				report("", classify())
				report("", stuck)
				set := func(condition string) {}
				set("Closure")
				_ = keeper.Verdict{Reason: "Listed"}
				_ = v.Reason == "Compared"
			}`)},
		"reconcile/a_test.go": {Data: []byte(`package a; const reasonT = "Ignored"`)},
	}
	table := func(kind Kind) []Info { return map[Kind][]Info{Status: {{Name: "Listed"}, {Name: "Compared"}}}[kind] }
	require.Equal(t, []string{
		`nothing produces Compared of "Clusters and machines", or it has two rows`,
		`reconcile/a.go produces Argument, which has no row in "Clusters and machines"`,
		`reconcile/a.go produces Assigned, which has no row in "Clusters and machines"`,
		`reconcile/a.go produces Closure, which has no row in "Machine conditions"`,
		`reconcile/a.go produces Cond, which has no row in "Machine conditions"`,
		`reconcile/a.go produces Const, which has no row in "Clusters and machines"`,
		`reconcile/a.go produces Indirect, which has no row in "Clusters and machines"`,
		`reconcile/a.go produces Listed, which has no row in "Backups"`,
		`reconcile/a.go produces Positional, which has no row in "Clusters and machines"`,
		`reconcile/a.go produces Returned, which has no row in "Clusters and machines"`,
		`reconcile/a.go produces Typed, which has no row in "Refused operations"`,
	}, disagreements(scan(t, source, "reconcile"), table))
}
