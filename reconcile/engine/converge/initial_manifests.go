package converge

import (
	"slices"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// ExpectInitialManifests records that the objects are due if the plan bootstraps etcd. The record
// is stored before the bootstrap's intent, and nothing else creates it. A cluster without kube-proxy
// gets it even for an empty list, so that a forgotten CNI can still be added.
func ExpectInitialManifests(d *steps.Decision) {
	bootstraps := slices.ContainsFunc(d.Plan.Actions, func(a core.Action) bool { return a.Kind == core.ActBootstrap })
	if spec := d.In.Cluster.Object.Spec; bootstraps && (len(spec.InitialManifests) > 0 || spec.Network.DisablesKubeProxy()) {
		d.Next.InitialManifests = &clusterstate.InitialManifests{}
	}
}

// manifestsPhase is the phase of the initial manifests.
type manifestsPhase int

const (
	// manifestsNotDue are already created, or wait for the bootstrap.
	manifestsNotDue manifestsPhase = iota
	// manifestsObsolete belong to a cluster that got its objects in another way.
	manifestsObsolete
	// manifestsMissing are not declared, and no Node is Ready.
	manifestsMissing
	manifestsDue
)

func manifestsPhaseOf(in *core.Input, s *clusterstate.State) manifestsPhase {
	empty := len(in.Cluster.Object.Spec.InitialManifests) == 0
	switch {
	case s.InitialManifests == nil, s.Bootstrap == nil:
		return manifestsNotDue
	case s.Bootstrap.Adopted, s.RestoredSinceBootstrap(), empty && anyNodeReady(in):
		return manifestsObsolete
	case !core.Bootstrapped(s):
		return manifestsNotDue
	case empty:
		return manifestsMissing
	}
	return manifestsDue
}

// createInitialManifests advances the creation. It holds up nothing, and does not wait for Ready
// Nodes, which need the CNI among the objects.
func createInitialManifests(d *steps.Decision) steps.Result {
	switch manifestsPhaseOf(d.In, d.Next) {
	case manifestsObsolete:
		d.Next.InitialManifests = nil
	case manifestsMissing:
		return awaitCNI(d.In)
	case manifestsDue:
		return createObjects(d)
	}
	return steps.Result{}
}

// awaitCNI asks for a CNI once a Node has registered.
func awaitCNI(in *core.Input) steps.Result {
	outside := in.Outside()
	if outside == nil || outside.Nodes.Problem != "" || len(outside.Nodes.Nodes) == 0 {
		return steps.Result{}
	}
	return steps.Resultf("WaitingForCNI", "no Node is Ready, and spec.initialManifests is empty").
		With(
			remedy.Do("install a CNI"),
			remedy.Run("ichor manifests add cni").As("add its manifests from standard input").Then(remedy.Edit("review them")),
		)
}

// createObjects runs the job for the current commit once the Kubernetes API answers.
func createObjects(d *steps.Decision) steps.Result {
	record := d.Next.InitialManifests
	cluster := d.In.Cluster
	if outside := d.In.Outside(); outside != nil && outside.Nodes.Problem != "" {
		why := diag.New(outside.Nodes.Problem)
		if slices.ContainsFunc(d.Wanted, func(name string) bool { return d.In.Seen[name].APIServer.Blocked }) {
			why = diag.New("Ichor cannot connect to port 6443 of the control planes").
				With(remedy.Do("allow it through the firewall"))
		}
		return steps.Resultf("ApplyingInitialManifests", "waiting for the Kubernetes API to create the initial manifests: %s", why)
	}
	if record.Commit != cluster.Commit || record.Since.IsZero() {
		record.Commit = cluster.Commit
		record.Since = d.In.Timestamp()
	}
	result := d.In.Job(core.Action{Kind: core.ActCreateManifests, Digest: cluster.Commit})
	switch {
	case result.Done:
		d.Next.InitialManifests = nil
		return steps.Result{}
	case result.Failure == "":
		return steps.Resultf("ApplyingInitialManifests", "creating the objects of the initial manifests")
	case result.Output == core.JobWaiting && d.In.Elapsed(record.Since) < d.In.Timing.ComeBack:
		return steps.Resultf("ApplyingInitialManifests", "waiting to create %s", result.Failure)
	}
	return steps.Resultf("InitialManifestFailed", "%s; Ichor retries with the newest commit", result.Failure).
		With(remedy.Edit("correct the file or remove it from spec.initialManifests"))
}

func anyNodeReady(in *core.Input) bool {
	return slices.ContainsFunc(in.Cluster.Machines, func(m *schema.TalosMachine) bool {
		seen, _ := in.Observed(m.Metadata.Name)
		return seen.NodeReady == fact.Yes
	})
}
