package celbound

import (
	"fmt"
	"slices"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"

	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/internal/text/printable"
)

// Comparison is a test of a field for equality with a literal.
type Comparison struct {
	// Path is a variable, or "" for another expression, followed by at least one key.
	Path    []string
	Literal any
	// ID identifies the literal, and Owner the expression that has the field.
	ID, Owner int64
}

// Comparisons returns the uses of ==, != and in that compare a field with a literal.
func Comparisons(checked *cel.Ast) (found []Comparison) {
	add := func(field, literal ast.Expr) {
		if path, owner := pathOf(field); len(path) > 1 && literal.Kind() == ast.LiteralKind {
			found = append(found, Comparison{path, literal.AsLiteral().Value(), literal.ID(), owner})
		}
	}
	ast.PostOrderVisit(checked.NativeRep().Expr(), ast.NewExprVisitor(func(e ast.Expr) {
		switch args := e.AsCall().Args(); e.AsCall().FunctionName() {
		case operators.Equals, operators.NotEquals:
			add(args[0], args[1])
			add(args[1], args[0])
		case operators.In:
			for _, item := range args[1].AsList().Elements() {
				add(args[0], item)
			}
		}
	}))
	return found
}

func pathOf(e ast.Expr) (path []string, owner int64) {
	switch call := e.AsCall(); {
	case e.Kind() == ast.SelectKind && !e.AsSelect().IsTestOnly():
		path, _ = pathOf(e.AsSelect().Operand())
		return append(path, e.AsSelect().FieldName()), e.AsSelect().Operand().ID()
	case call.FunctionName() == "orValue":
		return pathOf(call.Target())
	case slices.Contains([]string{operators.Index, operators.OptIndex, operators.OptSelect}, call.FunctionName()) && call.Args()[1].Kind() == ast.LiteralKind:
		path, _ = pathOf(call.Args()[0])
		return append(path, fmt.Sprint(call.Args()[1].AsLiteral().Value())), call.Args()[0].ID()
	}
	return []string{e.AsIdent()}, 0
}

// Field returns the path for a message.
func (c Comparison) Field() string {
	return printable.Truncate(printable.Text(strings.TrimPrefix(strings.Join(c.Path, "."), ".")), 100)
}

// Outside returns a message if the field has one of these values, and the literal is another string.
func (c Comparison) Outside(values []string) string {
	if text, ok := c.Literal.(string); ok && len(values) > 0 && !slices.Contains(values, text) {
		return fmt.Sprintf("%s is never %.60q; compare it with %s", c.Field(), text, plural.Join(values, "or"))
	}
	return ""
}
