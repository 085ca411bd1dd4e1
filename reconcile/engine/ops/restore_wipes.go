package ops

import (
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/recovery"
)

// keepsPodData reports whether etcd has its own partition on each of the machines, so that a restore
// erases nothing else. A machine that was not observed has none.
func keepsPodData(seen map[string]core.Seen, names []string) bool {
	return len(names) > 0 && !slices.ContainsFunc(names, func(name string) bool { return !seen[name].Installation.EtcdHasPartition() })
}

// erasesPodData considers all machines of a restore, because any of them may have to be wiped.
func (s Situation) erasesPodData(machines []recovery.Machine) bool {
	var names []string
	for _, m := range machines {
		names = append(names, m.Name)
	}
	return !keepsPodData(s.In.Seen, names)
}

// keepsPodData is false if the machines were not probed.
func (d *description) keepsPodData(names []string) bool {
	return d.known != nil && keepsPodData(d.known.Seen, names)
}

// partitions names what a restore wipes on the machines.
func (d *description) partitions(names ...string) string {
	own := xslices.Filter(names, func(name string) bool { return d.keepsPodData([]string{name}) })
	switch len(own) {
	case 0:
		return "EPHEMERAL"
	case len(names):
		return "only the ETCD partition"
	}
	return "only the ETCD partition on " + strings.Join(own, ", ") + ", and EPHEMERAL on the others"
}
