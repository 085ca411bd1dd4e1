package verdicts

import (
	"ichor.maesh.dev/kube/storage/live"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
)

const conditionLonghornDiskChanged = "LonghornDiskChanged"

// updateStorageConditions sets the conditions about storage systems, unless those were not observed.
func updateStorageConditions(d *steps.Decision, m *schema.TalosMachine, set func(string, diag.Message)) {
	if d.In.Record(m.Metadata.Name).Removed {
		set(conditionLonghornDiskChanged, diag.None)
		return
	}
	outside := d.In.Outside()
	if outside == nil || outside.Storage == nil {
		return
	}
	if node, found := outside.Nodes.Nodes[m.Metadata.Name]; found {
		set(conditionLonghornDiskChanged, changedDisks(outside.Storage, node.Name))
	}
}

func changedDisks(systems *live.Systems, node string) (message diag.Message) {
	for _, disk := range systems.Changed {
		if disk.Node == node {
			message = diag.Join(message, diag.Newf("Longhorn does not use its disk at %s, because the file system is not the one that it knew", disk.Path).
				With(remedy.Do("%s", disk.Repair()).When("if the disk was wiped"), remedy.Do("check that the right volume is mounted there")))
		}
	}
	return message
}
