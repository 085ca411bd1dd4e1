package validate

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"

	"ichor.maesh.dev/internal/limit/celbound"
	"ichor.maesh.dev/schema"
)

// RuleGate is the rule that the expression of each health gate compiles.
const RuleGate = "health-gate"

const (
	scopeGate = "gate"
	// gateCostLimit bounds the evaluation of a gate on one object, in CEL cost units.
	gateCostLimit = 1_000_000
)

// gateCompiler is built on first use, since most fleets have no gates.
var gateCompiler = sync.OnceValues(func() (*compiler, error) {
	env, err := cel.NewEnv(append(languageOptions(), cel.Variable("self", cel.MapType(cel.StringType, cel.DynType)))...)
	if err != nil {
		return nil, err
	}
	overloads, err := celbound.Overloads(env)
	return &compiler{set: &typeSet{}, envs: map[string]*cel.Env{scopeGate: env}, bounded: overloads, costLimit: gateCostLimit}, err
})

// GateExpr is the compiled expression of a health gate.
type GateExpr struct{ program *program }

// CompileGate compiles the expression of a health gate.
func CompileGate(expr string) (*GateExpr, error) {
	p, faults := compileGate(expr)
	if len(faults) > 0 {
		return nil, errors.New(faults[0].text)
	}
	return &GateExpr{p}, nil
}

func compileGate(expr string) (*program, []fault) {
	c, err := gateCompiler()
	if err != nil {
		return nil, []fault{{part: partExpr, text: err.Error()}}
	}
	return c.program(&rule{Rule: schema.Rule{Scope: scopeGate}}, partExpr, expr, types.BoolType)
}

// Eval evaluates the expression on a decoded Kubernetes object.
func (g *GateExpr) Eval(ctx context.Context, object map[string]any) (bool, error) {
	if err := ctx.Err(); err != nil {
		return false, err
	}
	value, _, err := g.program.ContextEval(ctx, map[string]any{"self": object})
	if err != nil {
		return false, err
	}
	result, ok := value.(types.Bool)
	if !ok {
		return false, fmt.Errorf("the result has type %s, not bool", value.Type().TypeName())
	}
	return bool(result), nil
}

// checkGates returns a finding at each mistake in the expression of a gate.
func checkGates(f *schema.Fleet) (findings []Finding) {
	known := map[string][]fault{} // Clusters tend to share expressions.
	for _, c := range f.Clusters {
		for n, gate := range c.Spec.Rollout.Gates {
			if _, done := known[gate.Expr]; !done {
				_, known[gate.Expr] = compileGate(gate.Expr)
			}
			field := fmt.Sprintf("spec.rollout.gates[%d].expr", n)
			for _, mistake := range known[gate.Expr] {
				at := c.Source.At(field)
				if text, ok := c.Source.Texts[field]; ok {
					at = text.At(mistake.offset)
				}
				findings = append(findings, Finding{
					Rule: RuleGate, Severity: Error, Position: at, Kind: schema.KindCluster, Name: c.Metadata.Name, Cluster: c.Metadata.Name,
					Message: fmt.Sprintf("gate %s: %s", gate.Name, mistake.text),
				})
			}
		}
	}
	return findings
}
