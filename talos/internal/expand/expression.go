// Package expand evaluates the CEL expressions of patches.
//
// It works on parsed YAML, so a string can never add keys, items or documents.
package expand

import (
	"errors"
	"fmt"
	"strings"
	"sync"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/interpreter"
	"k8s.io/utils/lru"

	"ichor.maesh.dev/internal/limit/celbound"
	"ichor.maesh.dev/internal/text/printable"
)

// The limits of one patch for one machine. They are lower than a policy's, because a patch is
// expanded for every machine.
const (
	maxSteps       = 100_000
	maxExpressions = 1_000
	maxSource      = 4_096
)

// Variables are the maps that expressions read.
type Variables struct {
	Values, Machine, Cluster map[string]any
	// Warn, if set, receives each comparison that cannot be true.
	Warn func(message string)
}

// language is built on first use, since many fleets have no expressions.
var language = sync.OnceValues(func() (*compiler, error) {
	object := cel.MapType(cel.StringType, cel.DynType)
	env, err := cel.NewEnv(append(celbound.Language(), sortedFunction(),
		cel.Variable("values", object), cel.Variable("machine", object), cel.Variable("cluster", object))...)
	if err != nil {
		return nil, err
	}
	bounded, err := celbound.Overloads(env)
	options := append(celbound.ProgramOptions(bounded), cel.CostTracking(celbound.Costs{}), cel.CostLimit(maxSteps))
	return &compiler{env: env, options: options, programs: lru.New(2 * maxExpressions)}, err
})

type compiler struct {
	env      *cel.Env
	options  []cel.ProgramOption
	programs *lru.Cache
}

// program is a compiled expression.
type program struct {
	cel.Program
	checked     *cel.Ast
	comparisons []celbound.Comparison
	// possible caches the results of [Possible] by role.
	possible sync.Map
}

func (c *compiler) program(source string) (*program, error) {
	if known, ok := c.programs.Get(source); ok {
		return known.(*program), nil
	}
	if len(source) > maxSource {
		return nil, fmt.Errorf("the expression is longer than %d bytes; move its data to spec.values", maxSource)
	}
	parsed, issues := c.env.Parse(source)
	if issues.Err() != nil {
		return nil, firstIssue(issues)
	}
	if celbound.Nesting(parsed.NativeRep().Expr()) > celbound.MaxNesting {
		return nil, fmt.Errorf("the expression nests more than %d macros; reduce the nesting", celbound.MaxNesting)
	}
	sortIterations(parsed.NativeRep())
	checked, issues := c.env.Check(parsed)
	if issues.Err() != nil {
		return nil, firstIssue(issues)
	}
	if _, large := celbound.LargeRegex(checked); large {
		return nil, fmt.Errorf("a regular expression has more than %d steps; simplify it", celbound.MaxRegexProgram)
	}
	made, err := c.env.Program(checked, c.options...)
	if err != nil {
		return nil, err
	}
	p := &program{Program: made, checked: checked, comparisons: celbound.Comparisons(checked)}
	c.programs.Add(source, p)
	return p, nil
}

func firstIssue(issues *cel.Issues) error {
	message := issues.Errors()[0].Message
	if strings.HasPrefix(message, "undeclared reference") {
		message += "; the variables are values, machine and cluster"
	}
	return errors.New(printable.Truncate(printable.Text(message), 300))
}

// evaluator evaluates the expressions of one patch, within its limits.
type evaluator struct {
	variables   map[string]any
	expressions int
	steps       uint64
	warn        func(message string)
}

func newEvaluator(v Variables) *evaluator {
	return &evaluator{warn: v.Warn, variables: map[string]any{"values": v.Values, "machine": v.Machine, "cluster": v.Cluster}}
}

var errTooCostly = fmt.Errorf("the expressions of a patch may take %d steps in total; simplify them", maxSteps)

func (e *evaluator) eval(source string) (ref.Val, error) {
	if e.expressions++; e.expressions > maxExpressions {
		return nil, fmt.Errorf("a patch may have %d expressions; split it", maxExpressions)
	}
	c, err := language()
	if err != nil {
		return nil, err
	}
	program, err := c.program(source)
	if err != nil {
		return nil, err
	}
	if e.warn != nil {
		for _, comparison := range program.comparisons {
			if why := impossible(comparison, e.variables); why != "" {
				e.warn(why)
			}
		}
	}
	value, details, err := program.Eval(e.variables)
	if _, cancelled := errors.AsType[interpreter.EvalCancelledError](err); cancelled {
		return nil, errTooCostly
	}
	if err != nil {
		message := printable.Truncate(printable.Text(err.Error()), 300)
		if key, missing := strings.CutPrefix(message, "no such key: "); missing {
			return nil, fmt.Errorf("the key %s is not set; set it for the machine or the cluster, or test for it with has()", key)
		}
		return nil, errors.New(message)
	}
	if e.steps += *details.ActualCost(); e.steps > maxSteps {
		return nil, errTooCostly
	}
	return value, nil
}

// Condition evaluates the when expression of a patch.
func Condition(source string, v Variables) (bool, error) {
	value, err := newEvaluator(v).eval(source)
	if err != nil {
		return false, err
	}
	result, ok := value.(types.Bool)
	if !ok {
		return false, fmt.Errorf("the result has type %s, but must be true or false", value.Type().TypeName())
	}
	return bool(result), nil
}
