package validate

import (
	"slices"

	"ichor.maesh.dev/schema"
)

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
