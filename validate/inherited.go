package validate

import (
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/schema"
)

// toleratedRules are the rules of rules.yaml that a running fleet may break.
var toleratedRules = []string{"allow-delete-of-another", "parallel-workers", "unique-cluster-id"}

// tolerateInherited marks the findings of those rules, and makes warnings of the ones that old has too. Old may be nil.
func (e *Engine) tolerateInherited(findings []Finding, old *schema.Fleet) {
	for n, f := range findings {
		findings[n].tolerated = !f.failed && slices.Contains(toleratedRules, f.Rule)
	}
	if old == nil || !slices.ContainsFunc(findings, Finding.Tolerated) {
		return
	}
	// The message is no part of this, because it can name a file that has moved.
	subject := func(f Finding) [4]string { return [4]string{f.Rule, f.Cluster, f.Kind, f.Name} }
	rules := xslices.Filter(e.rules, func(r *rule) bool { return slices.Contains(toleratedRules, r.Name) })
	known := map[[4]string]bool{}
	for _, f := range checkAll(newWorld(e.compiler.set, nil, old, nil), rules) {
		known[subject(f)] = true
	}
	for n, f := range findings {
		if f.tolerated && known[subject(f)] {
			findings[n].Severity = Warning
			findings[n].existing = true
		}
	}
}

// WithInherited makes [Finding.Inherited] work for the findings of [Engine.Check]. If there is a
// warning, that checks the base too.
func WithInherited() Option {
	return func(o *options) { o.inherited = true }
}

func (e *Engine) markInherited(findings []Finding, old *schema.Fleet, o options) {
	if !slices.ContainsFunc(findings, func(f Finding) bool { return f.Severity == Warning && !f.existing }) {
		return
	}
	identity := func(f Finding) [5]string { return [5]string{f.Rule, f.Cluster, f.Kind, f.Name, f.Message} }
	known := map[[5]string]bool{}
	for _, f := range e.Check(nil, old, Without(o.skip...)) {
		known[identity(f)] = true
	}
	for n, f := range findings {
		findings[n].existing = f.existing || known[identity(f)]
	}
}
