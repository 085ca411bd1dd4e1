package migrate

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/yaml/yamlnode"
	"ichor.maesh.dev/talos/machineconfig/moves"
)

// survey reads all patches, and gathers the facts that the conversion of each depends on.
func (e *editor) survey() error {
	e.forWorkers = map[*source]bool{}
	e.deleted = map[string]bool{}
	var all []*yaml.Node
	for _, l := range e.lists {
		for _, item := range l.node.Content {
			file, documents, err := e.patchOf(l, item)
			if err != nil {
				return err
			}
			e.forWorkers[file] = e.forWorkers[file] || l.workers
			all = append(all, documents...)
		}
	}
	for _, d := range all {
		if isDeletion(d.Content[0]) {
			e.deleted[yamlnode.Text(d.Content[0], "kind")] = true
		}
	}
	e.containerd = containerdName(all)
	return nil
}

// skip reports whether a field keeps its old form.
func (e *editor) skip(m moves.Move) bool {
	if e.onlyFiles || !m.MadeBy(e.To) {
		return true
	}
	if e.From != e.To {
		return m.MadeBy(e.From) // The patches are valid, so what has the old form now can keep it.
	}
	// At the new contract, deleting a document is a valid way to use its old section.
	return slices.ContainsFunc(moves.Sections, func(s moves.Section) bool {
		return e.deleted[s.Kinds[0]] && e.deleted[m.Kind()] && strings.HasPrefix(m.From, s.Path+".")
	})
}

// convertLists converts the patches in the order in which they are applied.
func (e *editor) convertLists() error {
	if err := e.survey(); err != nil {
		return err
	}
	if err := e.checkDeletionsConverted(); err != nil {
		return err
	}
	var controlPlane earlier
	controlPlane.scheduling.follow(e.cluster.Spec.ControlPlanesSchedulable())
	worker := controlPlane
	for _, l := range e.lists {
		state := controlPlane
		if l.workers {
			state = worker
		}
		if err := e.convertList(l, &state); err != nil {
			return err
		}
		if l.scope == "all" || l.scope == "controlPlane" {
			controlPlane = state
		}
		if l.scope == "all" || l.scope == "worker" {
			worker = state
		}
	}
	return nil
}

func (e *editor) convertList(l list, state *earlier) error {
	var items []*yaml.Node
	for _, item := range l.node.Content {
		file, documents, _ := e.patchOf(l, item) // The survey has read it.
		p := e.converted[file.name]
		if p == nil {
			wholeFile := file != l.file
			p = &patch{documents: documents, split: l.workers || wholeFile && e.forWorkers[file], earlier: state, containerd: e.containerd}
			// Later patches cannot rely on a conditional one. If they do, the verification refuses.
			if when := yamlnode.Text(item, "when"); when != "" && when != onControlPlanes {
				p.earlier = new(*state)
			}
			if err := e.convert(p, file, wholeFile); err != nil {
				return err
			}
		}
		replaced := p.items(item, l.workers)
		l.file.edited = l.file.edited || len(replaced) != 1 || replaced[0] != item
		items = append(items, replaced...)
	}
	l.node.Content = items
	return nil
}
