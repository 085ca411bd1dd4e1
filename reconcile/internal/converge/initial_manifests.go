package converge

import (
	"slices"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// ExpectInitialManifests records that the objects are due if the plan bootstraps etcd. The record
// is stored before the bootstrap's intent, and nothing else creates it. A cluster without kube-proxy
// gets it even for an empty list, so that a forgotten CNI can still be added.
func ExpectInitialManifests(d *steps.Decision) {
	bootstraps := slices.ContainsFunc(d.Plan.Actions, func(a core.Action) bool { return a.Kind == core.ActBootstrap })
	if spec := d.In.Cluster.Object.Spec; bootstraps && (len(spec.InitialManifests) > 0 || spec.Network.DisablesKubeProxy()) {
		d.Next.InitialManifests = &statefile.InitialManifests{}
	}
}

// CreateInitialManifests advances the creation. It holds up nothing, and does not wait for Ready
// Nodes, which need the CNI among the objects.
func CreateInitialManifests(d *steps.Decision) core.Verdict {
	record, bootstrap, cluster := d.Next.InitialManifests, d.Next.Bootstrap, d.In.Cluster
	empty := len(cluster.Object.Spec.InitialManifests) == 0
	switch outside := d.In.Outside(); {
	case record == nil, bootstrap == nil:
		return core.Verdict{}
	case bootstrap.Adopted, d.Next.LastRestore != nil, empty && anyNodeReady(d.In):
		d.Next.InitialManifests = nil
		return core.Verdict{}
	case bootstrap.Done.IsZero(), empty && (outside == nil || outside.Nodes.Problem != "" || len(outside.Nodes.Nodes) == 0):
		return core.Verdict{}
	case empty:
		return core.Verdictf("WaitingForCNI", "no Node is Ready, and spec.initialManifests is empty; install a CNI, "+
			"or pipe its manifests to 'ichor manifests add cni --cluster %s' and push them", cluster.Name())
	case outside != nil && outside.Nodes.Problem != "":
		why := outside.Nodes.Problem
		if slices.ContainsFunc(d.Wanted, func(name string) bool { return d.In.Seen[name].APIServer.Blocked }) {
			why = "the agent cannot connect to port 6443 of the control planes; allow it through the firewall"
		}
		return core.Verdictf("ApplyingInitialManifests", "waiting for the Kubernetes API to create the initial manifests: %s", why)
	}
	if record.Commit != cluster.Commit || record.Since.IsZero() {
		record.Commit, record.Since = cluster.Commit, d.In.Timestamp()
	}
	result := d.In.Job(core.Action{Kind: core.ActCreateManifests, Digest: cluster.Commit})
	switch {
	case result.Done:
		d.Next.InitialManifests = nil
		return core.Verdict{}
	case result.Failure == "":
		return core.Verdictf("ApplyingInitialManifests", "creating the objects of the initial manifests")
	case result.Output == core.JobWaiting && d.In.Elapsed(core.InitialManifestsMoment, record.Since) < d.In.Timing.ComeBack:
		return core.Verdictf("ApplyingInitialManifests", "waiting to create %s", result.Failure)
	}
	return core.Verdictf("InitialManifestFailed", "%s; Ichor retries with the newest commit, so correct the file or remove it from spec.initialManifests", result.Failure)
}

func anyNodeReady(in *core.Input) bool {
	return slices.ContainsFunc(in.Cluster.Machines, func(m *schema.TalosMachine) bool {
		seen, _ := in.Observed(m.Metadata.Name)
		return seen.NodeReady == talos.Yes
	})
}
