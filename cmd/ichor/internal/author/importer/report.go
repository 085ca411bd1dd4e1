package importer

import (
	"maps"
	"slices"
	"strings"
)

// report adds the notes on what became of the user's patches.
func (p *placement) report() {
	p.Notes = append(p.Notes, p.notes...)
	if len(p.moved) > 0 {
		p.Notef("cluster.yaml and machines/ now declare these settings, so they were removed from the patches: %s", sortedList(p.moved))
	}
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

func sortedList(set map[string]bool) string {
	return strings.Join(slices.Sorted(maps.Keys(set)), ", ")
}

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

// describeField is like printableField, but says if it names only the section of a secret field.
func (c change) describeField(inEncryptedPatch bool) string {
	c.secret = c.secret || inEncryptedPatch
	if field := c.printableField(); field != c.Field() {
		return "a setting in " + field
	}
	return c.Field()
}
