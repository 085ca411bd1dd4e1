package reconcile

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/recovery"
)

// excluded returns the control planes that the operation leaves out.
func (r *restoration) excluded() (machines []recovery.Machine) {
	without := r.order.Spec.Without
	for _, name := range slices.Sorted(maps.Keys(without)) {
		machines = append(machines, recovery.Machine{Name: name, UUID: strings.ToLower(without[name])})
	}
	return machines
}

// noteMachines tells the decision which machines have the restored etcd, once that runs.
func (r *restoration) noteMachines(view *core.RestoreView, m *recovery.Marker) {
	if m.Recovered != nil {
		view.RestoredOn, view.Excluded = m.Machines, r.excluded()
	}
}

// excludedNote returns a suffix for the result of a restore.
func excludedNote(excluded []recovery.Machine) string {
	if len(excluded) == 0 {
		return ""
	}
	names := xslices.Map(excluded, func(m recovery.Machine) string { return m.Name })
	return fmt.Sprintf("; each excluded machine (%s) must stay off until its disk is wiped", plural.List(names, 7))
}
