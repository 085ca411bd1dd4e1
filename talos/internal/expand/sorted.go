package expand

import (
	"cmp"
	"fmt"
	"slices"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
)

// CEL iterates over a map in random order. A config that depended on it would differ at every
// rendering and roll out forever, so each loop's range is passed through this function.
const sortedName = "@sorted"

func sortedFunction() cel.EnvOption {
	t := cel.TypeParamType("T")
	return cel.Function(sortedName, cel.Overload("sorted", []*cel.Type{t}, t, cel.UnaryBinding(func(v ref.Val) ref.Val {
		if m, ok := v.(traits.Mapper); ok {
			return sortedMap{m}
		}
		return v
	})))
}

// sortIterations makes every loop of a parsed expression visit map keys in order.
func sortIterations(tree *ast.AST) {
	factory, id := ast.NewExprFactory(), ast.MaxID(tree)
	ast.PostOrderVisit(tree.Expr(), ast.NewExprVisitor(func(e ast.Expr) {
		if e.Kind() != ast.ComprehensionKind {
			return
		}
		id++
		over, inner := e.AsComprehension().IterRange(), factory.NewUnspecifiedExpr(id)
		inner.SetKindCase(over)
		over.SetKindCase(factory.NewCall(over.ID(), sortedName, inner))
	}))
}

type sortedMap struct{ traits.Mapper }

// Iterator implements traits.Iterable.
func (m sortedMap) Iterator() traits.Iterator {
	return types.NewRefValList(types.DefaultTypeAdapter, sortedKeys(m.Mapper)).Iterator()
}

func sortedKeys(m traits.Mapper) []ref.Val {
	var keys []ref.Val
	for it := m.Iterator(); it.HasNext() == types.True; {
		keys = append(keys, it.Next())
	}
	slices.SortFunc(keys, func(a, b ref.Val) int {
		if first, ok := a.(types.String); ok {
			if second, ok := b.(types.String); ok {
				return cmp.Compare(first, second)
			}
		}
		return cmp.Or(cmp.Compare(a.Type().TypeName(), b.Type().TypeName()), cmp.Compare(fmt.Sprint(a.Value()), fmt.Sprint(b.Value())))
	})
	return keys
}
