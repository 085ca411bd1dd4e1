package meaning

import (
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"

	"ichor.maesh.dev/internal/helper/xslices"
)

// AsWritten returns the changes between two configs under the names of their own fields. If settings
// move between the v1alpha1 document and the others, it returns those of Compare, which ignores the move.
func AsWritten(before, after config.Provider) []Change {
	const oldForm = v1alpha1.Version + "."
	written := func(c config.Provider) Settings {
		s := Settings{}
		for _, document := range c.Documents() {
			s.addDocument(document)
		}
		return s
	}
	from, to := Differing(before, after)
	changes := withoutEmptyParents(written(from).Changes(written(to)))
	has := func(old, added bool) bool {
		return slices.ContainsFunc(changes, func(c Change) bool {
			return strings.HasPrefix(c.Setting, oldForm) == old && (added && c.Before == "" || !added && c.After == "")
		})
	}
	mayHaveMoved := has(true, false) && has(false, true) || has(true, true) && has(false, false)
	for n, c := range changes {
		changes[n].Setting = strings.TrimPrefix(c.Setting, oldForm)
	}
	if !mayHaveMoved {
		return changes
	}
	effective := Compare(before, after)
	for n, c := range effective {
		effective[n] = inWrittenForm(c, changes)
	}
	return effective
}

// withoutEmptyParents omits an empty section or document that gains its first field, or loses its last one.
func withoutEmptyParents(sorted []Change) []Change {
	return xslices.Filter(sorted, func(c Change) bool {
		if c.Before+c.After != "{}" {
			return true
		}
		prefix := c.Setting + "."
		n, _ := slices.BinarySearchFunc(sorted, prefix, func(other Change, name string) int { return strings.Compare(other.Setting, name) })
		return n == len(sorted) || !strings.HasPrefix(sorted[n].Setting, prefix)
	})
}

// inWrittenForm returns a change of Compare under its written name. An entry of a map that has not
// moved is the only written change with its key and values.
func inWrittenForm(c Change, written []Change) Change {
	same := xslices.Filter(written, func(w Change) bool {
		return w.Before == c.Before && w.After == c.After && len(c.Keys) > 0 && strings.HasSuffix(w.Setting, "."+c.Keys[len(c.Keys)-1])
	})
	if len(same) == 1 {
		return same[0]
	}
	c.Setting = fieldNames.Replace(c.Setting)
	return c
}

// fieldNames spells the accessors of the v1alpha1 document like its fields.
var fieldNames = strings.NewReplacer("machine.network.devices", "machine.network.interfaces", ".vipConfig.", ".vip.", ".wireguardConfig.", ".wireguard.",
	"machine.security.", "machine.")
