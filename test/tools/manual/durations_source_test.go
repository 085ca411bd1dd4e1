package manual

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const engineTiming = "reconcile/engine/core/timing.go:"

var timeUnits = map[string]time.Duration{"time.Second": time.Second, "time.Minute": time.Minute, "time.Hour": time.Hour}

// durationReferences has the place of each expression from which another duration is derived.
var durationReferences = map[string]string{
	"health.QuietPeriod": "talos/health/health.go:QuietPeriod",
	"timing.Quiet":       engineTiming + "Quiet",
	"InstallTimeout(t)":  engineTiming + "Install",
}

// durationAt evaluates a duration in the source, because most are unexported or internal. The place is FILE:NAME.
// NAME is a constant, a field of a struct literal, a --flag for its default, or a function() for its last return.
func durationAt(t *testing.T, place string) time.Duration {
	t.Helper()
	file, name, _ := strings.Cut(place, ":")
	source, err := parser.ParseFile(token.NewFileSet(), "../"+file, nil, 0)
	require.NoError(t, err)
	var values []ast.Expr
	for node := range ast.Preorder(source) {
		defined, value := definition(node)
		if defined == name {
			values = append(values, value)
		}
	}
	require.Len(t, values, 1, "%s must be defined once", place)
	return evalDuration(t, values[0])
}

// definition returns the name that a node defines, as durationAt spells it, and its value.
func definition(node ast.Node) (string, ast.Expr) {
	switch n := node.(type) {
	case *ast.ValueSpec:
		if len(n.Values) == 1 {
			return n.Names[0].Name, n.Values[0]
		}
	case *ast.KeyValueExpr:
		return types.ExprString(n.Key), n.Value
	case *ast.CallExpr:
		if strings.HasSuffix(types.ExprString(n.Fun), ".DurationVar") {
			return "--" + strings.Trim(types.ExprString(n.Args[1]), `"`), n.Args[2]
		}
	case *ast.FuncDecl:
		if n.Body == nil || len(n.Body.List) == 0 {
			break
		}
		last, returns := n.Body.List[len(n.Body.List)-1].(*ast.ReturnStmt)
		if returns && len(last.Results) == 1 {
			return n.Name.Name + "()", last.Results[0]
		}
	}
	return "", nil
}

// evalDuration evaluates a product of integers, time units and durationReferences.
func evalDuration(t *testing.T, expr ast.Expr) time.Duration {
	t.Helper()
	product, isBinary := expr.(*ast.BinaryExpr)
	if isBinary && product.Op == token.MUL {
		return evalDuration(t, product.X) * evalDuration(t, product.Y)
	}
	text := types.ExprString(expr)
	if timeUnits[text] != 0 {
		return timeUnits[text]
	}
	if durationReferences[text] != "" {
		return durationAt(t, durationReferences[text])
	}
	factor, err := strconv.Atoi(text)
	require.NoError(t, err, "cannot evaluate %s; add it to durationReferences", text)
	return time.Duration(factor)
}
