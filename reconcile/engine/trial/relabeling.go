package trial

import (
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/noderestriction"
)

// relabeling is a pending change to a Node's labels and taints.
type relabeling struct {
	gains, loses []string
	// evicts is set if the Node's pods must leave with it, or after it.
	evicts bool
}

func (r relabeling) applyTo(metadata []string) []string {
	return append(xslices.Without(metadata, r.loses), r.gains...)
}

// relabelingsOf returns what a machine's config changes, and what Ichor changes through Kubernetes.
func relabelingsOf(d *steps.Decision, m *schema.TalosMachine) []relabeling {
	name := m.Metadata.Name
	if d.In.Observes() || setAside(d, name) {
		return nil
	}
	view := d.In.Seen[name].Config
	config := relabeling{gains: strings.Fields(view.NodeGains), loses: strings.Fields(view.NodeLoses)}
	drains := awaitsDrain(d, m)
	config.evicts = drains || slices.ContainsFunc(config.gains, isEvicting)

	wanted := noderestriction.Forbidden(&m.Spec)
	update := relabeling{gains: newEntries(d, name, wanted), loses: xslices.Without(ownedMetadata(d.In.Record(name)), wanted)}
	update.evicts = drains || slices.ContainsFunc(update.gains, isEvicting)

	return xslices.Filter([]relabeling{config, update}, func(r relabeling) bool { return len(r.gains)+len(r.loses) > 0 })
}

func awaitsDrain(d *steps.Decision, m *schema.TalosMachine) bool {
	return d.In.Seen[m.Metadata.Name].Config.NeedsReboot || lacks(d, m, TalosPart)
}

// RelabelingEvicts reports whether a machine awaits a relabeling with which its pods must leave.
func RelabelingEvicts(d *steps.Decision, m *schema.TalosMachine) bool {
	return slices.ContainsFunc(relabelingsOf(d, m), func(r relabeling) bool { return r.evicts })
}

func anyRelabelingEvicts(d *steps.Decision) bool {
	return slices.ContainsFunc(d.In.Cluster.Machines, func(m *schema.TalosMachine) bool { return RelabelingEvicts(d, m) })
}

// newEntries returns the labels and taints that a Node has never shown. Restoring one that someone has removed is no change.
func newEntries(d *steps.Decision, name string, wanted []string) []string {
	if record := d.In.Record(name).Node; record != nil && record.InSync {
		wanted = xslices.Without(wanted, record.Owned)
	}
	node, _ := core.NodeOf(d.In, name)
	return xslices.Without(wanted, node.Metadata)
}

func isEvicting(entry string) bool { return strings.HasSuffix(entry, ":NoExecute") }
