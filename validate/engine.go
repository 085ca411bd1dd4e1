package validate

import (
	"fmt"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/schema"
)

// Engine holds the compiled rules. It is safe for concurrent use.
type Engine struct {
	compiler *compiler
	rules    []*rule
	policies *policyCache
}

// Option configures [Engine.Check].
type Option func(*options)

type options struct {
	skip     []string
	problems []schema.Problem
	running  map[string]Running
	history  History
	removals map[string]bool
	only     *subject
	// inherited is set by WithInherited.
	inherited bool
}

// subject identifies the one object that [OnlyAbout] asks about.
type subject struct{ kind, name string }

// OnlyAbout evaluates the CEL rules only on the objects of one kind and name. The rules still see the whole fleet.
func OnlyAbout(kind, name string) Option {
	return func(o *options) { o.only = &subject{kind, name} }
}

// Without skips the named rules.
func Without(rules ...string) Option {
	return func(o *options) { o.skip = append(o.skip, rules...) }
}

// WithProblems supplies the proposed fleet's decode problems, so that invalid objects are not
// treated as removed.
func WithProblems(problems []schema.Problem) Option {
	return func(o *options) { o.problems = append(o.problems, problems...) }
}

// New compiles the built-in rules. An error indicates a bug in Ichor.
func New() (*Engine, error) {
	engine, err := NewForOnce()
	if err != nil {
		return nil, err
	}
	for _, r := range engine.rules {
		if err := r.ready(); err != nil {
			return nil, fmt.Errorf("compile the built-in rules: %w", err)
		}
	}
	return engine, nil
}

// NewForOnce is like [New] but compiles each expression on first use, which shortens the start of a program.
func NewForOnce() (*Engine, error) {
	compiler, err := newCompiler()
	if err != nil {
		return nil, err
	}
	rules, err := builtinRules(compiler)
	if err != nil {
		return nil, err
	}
	return &Engine{compiler: compiler, rules: rules, policies: newPolicyCache()}, nil
}

// Check evaluates the built-in rules and the proposed fleet's policies on the change from old to
// proposed, and returns the findings sorted by position. If old is nil, rules that compare
// revisions are skipped.
func (e *Engine) Check(old, proposed *schema.Fleet, opts ...Option) []Finding {
	var o options
	for _, set := range opts {
		set(&o)
	}
	w := newWorld(e.compiler.set, withRestored(old, proposed), proposed, o.problems)
	w.setRemovalOutcomes(o.removals)
	w.only = o.only
	policies, findings := e.policyRules(proposed)
	asked := func(r *rule) bool { return !slices.Contains(o.skip, r.Name) && (old != nil || !r.needsBase) }
	findings = append(findings, checkAll(w, xslices.Filter(e.rules, asked))...)
	e.tolerateInherited(findings, old)
	for _, r := range xslices.Filter(policies, asked) {
		findings = append(findings, r.check(w)...)
	}
	if w.hasBase {
		for n := range findings {
			o.reviewVersionChange(&findings[n], old, proposed)
		}
		findings = append(findings, e.loosened(w, policies, findings)...)
	}
	findings = append(findings, e.introduced(w, policies, findings)...)
	if !slices.Contains(o.skip, RuleGate) {
		findings = append(findings, checkGates(proposed)...)
	}
	if !slices.Contains(o.skip, ruleWorkloadIgnore) {
		findings = append(findings, tolerate(old, proposed, checkIgnoredWorkloads)...)
	}
	if !slices.Contains(o.skip, ruleFileFormat) {
		findings = append(findings, tolerate(old, proposed, CheckDocuments)...)
	}
	if !slices.Contains(o.skip, ruleMisplacedAnnotation) {
		findings = append(findings, tolerate(old, proposed, checkAnnotations)...)
	}
	if !slices.Contains(o.skip, ruleUnreadFile) {
		findings = append(findings, tolerate(old, proposed, checkUnread)...)
	}
	if !slices.Contains(o.skip, ruleInitialManifests) {
		findings = append(findings, tolerate(old, proposed, func(f *schema.Fleet) []Finding { return checkManifests(f, nil) })...)
	}
	if !slices.Contains(o.skip, ruleImpossible) {
		findings = append(findings, tolerate(old, proposed, e.impossibleInPolicies)...)
	}
	if o.inherited && old != nil {
		e.markInherited(findings, old, o)
	}
	Sort(findings)
	return findings
}

// RulesEvaluated counts the rules that Check evaluates on a fleet with or without a base.
func (e *Engine) RulesEvaluated(f *schema.Fleet, hasBase bool, opts ...Option) int {
	var o options
	for _, set := range opts {
		set(&o)
	}
	names := map[string]bool{}
	policies, _ := e.policyRules(f)
	for _, r := range slices.Concat(e.rules, policies) {
		if (hasBase || !r.needsBase) && !slices.Contains(o.skip, r.Name) {
			names[r.Name] = true
		}
	}
	return len(names)
}

// Rules returns the names of the built-in rules: those in rules.yaml in order, then the non-CEL
// rules.
func (e *Engine) Rules() []string {
	var names []string
	for _, r := range e.rules {
		names = xslices.AppendNew(names, r.Name)
	}
	for _, r := range rulesInWords {
		names = append(names, r.name)
	}
	return names
}

// place gives where a field stands: the field itself, else the nearest field around it, else the object.
func place(source *schema.Source, field string) schema.Position {
	for field != "" {
		if at, ok := source.Fields[field]; ok {
			return at
		}
		field = field[:max(0, strings.LastIndexAny(field, ".["))]
	}
	return source.Position
}
