package upgrade

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/talos"
)

// checkRemovals returns the zero Result unless the step moves an API server to a minor version that
// may lack something in use. A failure is not Active, so that the fix can roll out.
func checkRemovals(d *steps.Decision, next change) steps.Result {
	seen, _ := d.In.Observed(next.machine)
	from, to := talos.ReleaseOf(seen.Config.Images.APIServer), talos.ReleaseOf(next.image)
	if next.component != talos.APIServer || minor(from) == minor(to) {
		return steps.Result{}
	}
	var names []string
	for _, m := range d.In.Cluster.Machines {
		if seen, _ := d.In.Observed(m.Metadata.Name); seen.Config.Active != "" && d.Eligible(m.Metadata.Name) {
			names = append(names, m.Metadata.Name)
		}
	}
	job := clusterJob(d, core.ActCheckKubernetes, names, fmt.Sprint(to, d.Next.Upgrade.Since.UnixMilli()))
	job.Facts = map[string]string{"from": from, "to": to}
	switch result := d.In.Job(job); {
	case result.Done:
		return steps.Result{}
	case result.Failure != "":
		return failUnlessChanging(d, core.Verdictf("UpgradeCheckFailed", "cannot move to Kubernetes %s: %s", to, result.Failure))
	}
	return working("checking for APIs, flags and feature gates that %s removes", to)
}

// clusterJob returns a job that reads one or more machines. Its result is valid only for the
// occasion and for their current configs.
func clusterJob(d *steps.Decision, kind core.ActionKind, names []string, occasion string) core.Action {
	job, sum := core.Action{Kind: kind, Machine: names[0]}, sha256.New()
	for _, name := range names {
		m, seen := d.In.Cluster.Machine(name), d.In.Seen[name]
		job.Reads = append(job.Reads, talos.Target{Name: name, Endpoint: m.Spec.Endpoint, ControlPlane: core.IsControlPlane(m)})
		fmt.Fprintln(sum, occasion, name, seen.Config.Active, seen.TalosVersion)
	}
	job.Digest = hex.EncodeToString(sum.Sum(nil))
	return job
}
