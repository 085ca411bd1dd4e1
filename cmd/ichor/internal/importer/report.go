package importer

import (
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/text/plural"
)

// report adds the notes on what became of the user's patches.
func (p *placement) report() {
	p.Notes = append(p.Notes, p.notes...)
	if len(p.moved) > 0 {
		p.Notef("cluster.yaml and machines/ now declare these settings, so they were removed from the patches: %s", sortedList(p.moved))
	}
	p.reportOverrides()
	unexplained := map[string]bool{}
	for _, m := range p.machines {
		for _, c := range m.changes {
			unexplained[c.printableField()] = true
		}
	}
	// If the reader computed the configs, the generated patches only have the other settings of the user's files.
	if p.Unclassified && len(unexplained) > 0 {
		p.Notef("generated patches set what your patch files do not explain, and encrypt values of unknown origin: %s", sortedList(unexplained))
	}
}

// reportOverrides names the settings of kept patches that no longer have an effect on some machines.
func (p *placement) reportOverrides() {
	fields, machines := map[string]map[string]bool{}, map[string]map[string]bool{}
	for _, m := range p.machines {
		for _, c := range m.changes {
			if !c.overrides() {
				continue
			}
			for _, patch := range p.touching(p.patchesOf(m), c.Change) {
				origin := p.owners[fileOf(patch)].Origin
				if fields[origin] == nil {
					fields[origin], machines[origin] = map[string]bool{}, map[string]bool{}
				}
				fields[origin][c.printableField()] = true
				machines[origin][m.object.Metadata.Name] = true
			}
		}
	}
	for _, origin := range slices.Sorted(maps.Keys(fields)) {
		p.Notef("%s: a generated patch overrides %s on %s, to keep the config the same; make later changes there",
			origin, sortedList(fields[origin]), plural.List(slices.Sorted(maps.Keys(machines[origin])), 3))
	}
}

func sortedList(set map[string]bool) string {
	return strings.Join(slices.Sorted(maps.Keys(set)), ", ")
}

// overrides reports whether a change discards the field's earlier value, instead of adding to it.
func (c change) overrides() bool { return c.Remove || c.Value.Kind == yaml.ScalarNode }

// printableField names the field of a change. For a secret, it omits the keys that a user can choose.
func (c change) printableField() string {
	if c.secret {
		depth := 1
		if c.Document.Kind == "" {
			depth = 2
		}
		c.Path = c.Path[:min(len(c.Path), depth)]
	}
	return c.Field()
}
