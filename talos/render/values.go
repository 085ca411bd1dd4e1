package render

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"

	"ichor.maesh.dev/internal/yaml/yamllimit"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/internal/expand"
)

// variables returns what the expressions of patches can read. Versions and observed facts are
// left out: an upgrade must not change configs, and a rollback must render an old commit again.
func (r *renderer) variables() expand.Variables {
	m := cmp.Or(r.standsFor, r.machine)
	machine := map[string]any{
		"name": m.Metadata.Name, "role": string(m.Spec.Role), "host": m.Spec.Host(),
		"labels": overlaid(m.Metadata.Labels, m.Spec.Labels),
	}
	if m.Spec.Hostname != "" {
		machine["hostname"] = m.Spec.Hostname
	}
	return expand.Variables{
		Values:  overlaid(r.cluster.Spec.Values, m.Spec.Values),
		Machine: machine,
		Cluster: map[string]any{"name": r.cluster.Metadata.Name, "endpoint": r.cluster.Spec.Endpoint, "labels": r.cluster.Metadata.Labels},
		Warn:    r.warn,
	}
}

func overlaid[V any](base, over map[string]V) map[string]V {
	both := make(map[string]V, len(base)+len(over))
	maps.Copy(both, base)
	maps.Copy(both, over)
	return both
}

// applies evaluates the condition of a patch.
func (r *renderer) applies(ref patchRef) (bool, error) {
	if ref.When == "" {
		return true, nil
	}
	applies, err := expand.Condition(ref.When, r.variables())
	return applies, at(ref.source, ref.field+".when", err)
}

// PatchApplies reports whether a machine gets a patch. A condition that fails counts as true, because it stops the rendering.
func PatchApplies(cluster *schema.TalosCluster, machine *schema.TalosMachine, patch schema.Patch) bool {
	if patch.When == "" {
		return true
	}
	variables := (&renderer{cluster: cluster, machine: machine}).variables()
	variables.Warn = nil
	applies, err := expand.Condition(patch.When, variables)
	return applies || err != nil
}

// resolve returns a patch as it applies to the machine, or nil if its condition is false.
func (r *renderer) resolve(ref patchRef) (*loadedPatch, error) {
	if applies, err := r.applies(ref); !applies {
		return nil, err
	}
	patch, err := r.loadOnce(ref.source, ref.field, ref.Patch)
	if err != nil || !ref.Expand {
		return patch, err
	}
	variables := r.variables()
	if patch.sealed {
		variables.Warn = nil // A warning quotes the expression.
	}
	return patch.expand(variables)
}

// expand returns a copy of the patch with its expressions replaced.
func (p *loadedPatch) expand(variables expand.Variables) (*loadedPatch, error) {
	nodes, err := expand.Documents(p.nodes, variables)
	if failed, ok := errors.AsType[*expand.Error](err); ok {
		return nil, p.problem(spot{failed.Line, failed.Column}, p.words(err, "an expression of the patch failed"))
	}
	expanded := &loadedPatch{name: p.name, inline: p.inline, sealed: p.sealed, nodes: nodes, expanded: true, unexpanded: p.nodes, mistake: p.mistake}
	var usage yamllimit.Usage // Aliases can multiply a result.
	for _, document := range nodes {
		if exceeded, ok := errors.AsType[*yamllimit.Error](usage.Add(document)); ok {
			return nil, p.problem(spot{exceeded.Line, exceeded.Column}, errors.New(exceeded.Message))
		}
		if err := ownedProblem(expanded, document); err != nil {
			return nil, err
		}
	}
	if expanded.text, err = expand.Encode(nodes); err != nil {
		return nil, p.problem(spot{}, errors.New("cannot encode the expanded patch as YAML"))
	}
	return expanded, nil
}

// spotOfExpandedLine returns the place in the patch that a line of its expanded text came from.
func (p *loadedPatch) spotOfExpandedLine(line int) spot {
	documents, _ := yamllimit.Parse(p.text) // Without them, no place is known.
	for n, document := range documents[:min(len(documents), len(p.nodes))] {
		if steps, ok := pathTo(content(document), spot{line: line}, 0); ok {
			if found := follow(content(p.nodes[n]), steps); found != nil {
				return spotOf(found)
			}
		}
	}
	return spot{}
}

// expansionKey is equal for machines whose conditions and expressions have the same results.
func (c *Checker) expansionKey(machine *schema.TalosMachine) []byte {
	r := &renderer{cluster: c.cluster, machine: machine, bundle: c.bundle, options: c.options, shared: c}
	sum := sha256.New()
	for _, ref := range r.patchRefs() {
		if ref.When == "" && !ref.Expand {
			continue
		}
		switch patch, err := r.resolve(ref); {
		case err != nil:
			fmt.Fprintf(sum, "failed %q;", err)
		case patch == nil:
			fmt.Fprint(sum, "skipped;")
		case ref.Expand:
			fmt.Fprintf(sum, "%d:%s", len(patch.text), patch.text)
		default:
			fmt.Fprint(sum, "applied;")
		}
	}
	return sum.Sum(nil)
}
