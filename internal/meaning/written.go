package meaning

import (
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
)

// AsWritten returns the changes between two configs under the names of their own fields. If settings
// move between the v1alpha1 document and the others, it returns those of Compare, which ignores the move.
func AsWritten(before, after config.Provider) []Change {
	written := func(c config.Provider) Settings {
		s := Settings{}
		for _, document := range c.Documents() {
			s.addDocument(document)
		}
		return s
	}
	const oldForm = v1alpha1.Version + "."
	changes := written(before).Changes(written(after))
	has := func(old, added bool) bool {
		return slices.ContainsFunc(changes, func(c Change) bool {
			return strings.HasPrefix(c.Setting, oldForm) == old && (added && c.Before == "" || !added && c.After == "")
		})
	}
	if has(true, false) && has(false, true) || has(true, true) && has(false, false) {
		changes = Compare(before, after)
		for n, c := range changes {
			changes[n].Setting = fieldNames.Replace(c.Setting)
		}
		return changes
	}
	for n, c := range changes {
		changes[n].Setting = strings.TrimPrefix(c.Setting, oldForm)
	}
	return changes
}

// fieldNames spells the accessors of the v1alpha1 document like its fields.
var fieldNames = strings.NewReplacer("machine.network.devices", "machine.network.interfaces", ".vipConfig.", ".vip.", ".wireguardConfig.", ".wireguard.",
	"machine.security.", "machine.")
