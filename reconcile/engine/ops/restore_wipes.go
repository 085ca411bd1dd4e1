package ops

import (
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/recovery"
)

// KeepsPodData reports whether etcd has its own partition on each of the machines, so that a restore
// erases nothing else. A machine that was not observed has none.
func KeepsPodData(seen map[string]core.Seen, names []string) bool {
	return len(names) > 0 && !slices.ContainsFunc(names, func(name string) bool { return !seen[name].Installation.EtcdHasPartition() })
}

// erasesPodData considers all machines of a restore, because any of them may have to be wiped.
func (s Situation) erasesPodData(machines []recovery.Machine) bool {
	names := xslices.Map(machines, func(m recovery.Machine) string { return m.Name })
	return !KeepsPodData(s.In.Seen, names)
}
