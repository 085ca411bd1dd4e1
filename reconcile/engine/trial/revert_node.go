package trial

import (
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

// RevertsNode reports whether Git declares the labels and taints that a machine had before the changes that are on trial.
func RevertsNode(d *steps.Decision, name string) bool {
	if d.Next.Trial == nil {
		return false
	}
	sent := sentPart(d.Next.Trial, name, nodePart)
	digest, known := declared(d, d.In.Cluster.Machine(name), clusterstate.PartNode)
	return sent != nil && known && sent.From == digest
}
