package sealed

import (
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
)

// Values returns the [Scalars] of every encrypted file that was opened so far, sorted. They must not be shown.
func (i *Identities) Values() []string {
	values := xslices.Map(i.valuesAfter(0), func(value openedValue) string { return value.text })
	slices.Sort(values)
	return slices.Compact(values)
}
