package trial

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"ichor.maesh.dev/kube/workload"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/canary"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Running pods keep their images, so only a pull shows whether new registry settings work.

// planPulls selects an image of each registry whose settings a machine's next config changes, unless
// another machine has pulled from it with the same change.
func planPulls(d *steps.Decision, t *clusterstate.Trial, name string, node workload.Node) {
	m := t.Machines[name]
	changed := strings.Fields(d.In.Seen[name].Config.Registries)
	for _, registry := range slices.Sorted(maps.Keys(node.Images)) {
		if !slices.Contains(changed, registry) && !slices.Contains(changed, "*") {
			continue
		}
		proof := shortDigest(registry, d.In.Cluster.Commit, canary.ConfigChange(d.In, d.In.Cluster.Machine(name)))
		planned := slices.ContainsFunc(m.Pulls, func(p clusterstate.Pull) bool { return p.Registry == registry })
		if !planned && !slices.Contains(t.Pulled, proof) {
			m.Pulls = append(m.Pulls, clusterstate.Pull{Registry: registry, Image: node.Images[registry], Spare: node.Spares[registry], Proof: proof})
		}
	}
}

// checkPulls requests a changed machine's pulls, and returns a finding for each that has not succeeded.
func checkPulls(d *steps.Decision, t *clusterstate.Trial, name string) (found []clusterstate.Finding) {
	m := t.Machines[name]
	seen := d.In.Seen[name]
	var remaining []clusterstate.Pull
	for _, p := range m.Pulls {
		if settings(d).Ignores(p.Registry) {
			continue
		}
		result := pullResult(d, name, p.Image)
		if result.Failure != "" && p.Spare != "" {
			result.Done = pullResult(d, name, p.Spare).Done
		}
		if result.Done {
			if seen.Config.Registries == "" { // Otherwise it has pulled with the old settings.
				t.Pulled = append(t.Pulled, p.Proof)
			}
			continue
		}
		remaining = append(remaining, p)
		message := fmt.Sprintf("%s has not pulled %s with its new registry settings", name, p.Image)
		if result.Failure != "" {
			message += ": " + result.Failure
		}
		found = append(found, clusterstate.Finding{Machine: name, Kind: workload.Registry, Name: p.Registry, Symptom: clusterstate.SymptomFails, Message: diag.New(message)})
	}
	m.Pulls = remaining
	return found
}

func pullResult(d *steps.Decision, name, image string) core.JobResult {
	seen := d.In.Seen[name]
	job := core.Action{Kind: core.ActRefreshImage, Machine: name, UUID: seen.UUID, Boot: seen.BootID,
		Attempt: 1, Component: core.RegistryProbe, Image: image, Digest: seen.Config.Active}
	if _, paused := core.Paused(d.In.Cluster.Object.Metadata); paused || d.In.Observes() {
		return d.In.LastJobResult(job)
	}
	return d.In.Job(job)
}
