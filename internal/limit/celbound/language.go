package celbound

import (
	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/functions"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/ext"
)

// Language returns the CEL features that every expression can use.
func Language() []cel.EnvOption {
	return []cel.EnvOption{
		cel.OptionalTypes(),
		cel.DefaultUTCTimeZone(true),
		cel.ASTValidators(cel.ValidateComprehensionNestingLimit(5)),
		cel.EagerlyValidateDeclarations(true),
		ext.Strings(), ext.Lists(), ext.Sets(), ext.Bindings(), ext.Math(), ext.TwoVarComprehensions(), ext.Network(),
	}
}

// ProgramOptions make a program use the result of [Overloads], and bound its comparisons.
func ProgramOptions(bounded []*functions.Overload) []cel.ProgramOption {
	//lint:ignore SA1019 cel.Function cannot replace the implementation of a declared function
	return []cel.ProgramOption{cel.Functions(bounded...), cel.EvalOptions(cel.OptOptimize), cel.CustomDecoratorV2(boundEquality)}
}

// Weigher is a value that counts its own characters and elements.
type Weigher interface{ Weight() uint64 }

// Costs charges for the calls that CEL counts as one step, although their work grows with their arguments.
type Costs struct{}

// CallCost implements interpreter.ActualCostEstimator.
func (Costs) CallCost(function, _ string, args []ref.Val, _ ref.Val) *uint64 {
	switch function {
	case operators.Equals, operators.NotEquals, operators.In, operators.OldIn, operators.Add, "format":
		return new(work(function, args...)/workPerStep + 1)
	}
	return nil
}

// Pairwise returns the cost of comparing every pair of elements of a list.
func Pairwise(list ref.Val) uint64 { return times(size(list), size(list)+10) }

// MaxNesting bounds how deep macros nest. Each may double a type, and the type check looks at all of it.
const MaxNesting = 12

// Nesting gives how deep macros nest in an expression.
func Nesting(e ast.Expr) int {
	deepest := 0
	below := func(children ...ast.Expr) {
		for _, child := range children {
			deepest = max(deepest, Nesting(child))
		}
	}
	switch e.Kind() {
	case ast.CallKind:
		below(e.AsCall().Args()...)
		if e.AsCall().IsMemberFunction() {
			below(e.AsCall().Target())
		}
	case ast.ComprehensionKind:
		c := e.AsComprehension()
		below(c.IterRange(), c.AccuInit(), c.LoopCondition(), c.LoopStep(), c.Result())
		deepest++
	case ast.ListKind:
		below(e.AsList().Elements()...)
	case ast.MapKind:
		for _, entry := range e.AsMap().Entries() {
			below(entry.AsMapEntry().Key(), entry.AsMapEntry().Value())
		}
	case ast.SelectKind:
		below(e.AsSelect().Operand())
	case ast.StructKind:
		for _, field := range e.AsStruct().Fields() {
			below(field.AsStructField().Value())
		}
	}
	return deepest
}

// LargeRegex finds a regular expression that is written out and too large.
func LargeRegex(checked *cel.Ast) (id int64, found bool) {
	ast.PostOrderVisit(checked.NativeRep().Expr(), ast.NewExprVisitor(func(e ast.Expr) {
		if e.Kind() != ast.CallKind || e.AsCall().FunctionName() != overloads.Matches || len(e.AsCall().Args()) == 0 {
			return
		}
		args := e.AsCall().Args()
		last := args[len(args)-1]
		if last.Kind() != ast.LiteralKind {
			return
		}
		if text, ok := last.AsLiteral().(types.String); ok && regexSteps(string(text)) > MaxRegexProgram {
			id, found = last.ID(), true
		}
	}))
	return id, found
}
