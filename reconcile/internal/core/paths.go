package core

import (
	"fmt"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/health"
	"ichor.maesh.dev/internal/machineconfig/transition"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// A machine can be healthy from the inside while its clients have lost their way to it. A config
// change therefore records the paths that work before it. Once another config is active, the machine
// is unhealthy without them, however that config got there.

// The paths that a change must not break. The names are stored.
const (
	PathEndpoint = "endpoint"
	PathKubelet  = "kubelet"
	PathTime     = "time"
)

const pathPrefix = "path/"

// Path is the last result of connecting the API servers to a machine's kubelet, or the machine to its time servers.
type Path struct {
	Works talos.Fact
	// Problem is why it does not work. New is set if the previous attempt had worked.
	Problem string
	New     bool
}

// ActiveEndpoint returns the cluster endpoint in a machine's active config, or the one in Git if that is not known.
func ActiveEndpoint(in *Input, seen Seen) string {
	if seen.Active == nil || seen.Active.K8sClusterConfig() == nil || seen.Active.K8sClusterConfig().ClusterEndpoint() == nil {
		return in.Cluster.Object.Spec.Endpoint
	}
	return seen.Active.K8sClusterConfig().ClusterEndpoint().String()
}

// MovesEndpoint reports whether Git has another cluster endpoint than a machine's active config.
func MovesEndpoint(in *Input, name string) bool {
	return ActiveEndpoint(in, in.Seen[name]) != in.Cluster.Object.Spec.Endpoint
}

// WorkingPaths updates the paths that a machine's change must not break with what is observed now. An
// endpoint can fail for many reasons, so it counts only for a control plane, or if it is replaced.
func WorkingPaths(in *Input, s *statefile.State, name string, earlier []string) (working []string) {
	// An unhealthy machine may still suffer from an earlier change, or from its rollback.
	healthy := Unhealthy(in, s, name) == ""
	watchEndpoint := MovesEndpoint(in, name) || IsControlPlane(in.Cluster.Machine(name))
	for _, p := range observePaths(in, name) {
		worksNow := p.works == talos.Yes && (p.name != PathEndpoint || watchEndpoint)
		lostOtherwise := healthy && p.works == talos.No
		if worksNow || slices.Contains(earlier, p.name) && !lostOtherwise {
			working = append(working, p.name)
		}
	}
	return working
}

// RecordsPaths reports whether an action sends a config, or boots a staged one.
func RecordsPaths(in *Input, a Action) bool {
	if a.Kind == ActReboot || a.Kind == ActLegacyUpgrade {
		config := in.Seen[a.Machine].Config
		return config.Persistent != "" && config.Persistent != config.Active && in.Record(a.Machine).StagedDigest != ""
	}
	return a.Kind == ActTry || a.Kind == ActStage
}

// MustKeep reports whether a machine runs a changed config, and has yet to show that a path has survived.
func MustKeep(in *Input, name, path string) bool {
	before := in.Record(name).Paths
	active := in.Seen[name].Config.Active
	if active == "" || active == before.Config || transition.LostPath.AllowedBy(in.Cluster.Object) {
		return false
	}
	return slices.Contains(strings.Fields(before.Working), path)
}

// PathsSurvived reports whether every path that a machine must keep is known to work.
func PathsSurvived(in *Input, name string) bool {
	return !slices.ContainsFunc(keptPaths(in, name), func(p observedPath) bool { return p.works != talos.Yes })
}

// pathProblems returns the paths that a machine has lost.
func pathProblems(in *Input, name string) (problems health.Problems) {
	for _, p := range keptPaths(in, name) {
		if p.works == talos.No {
			problems = append(problems, health.Problem{Component: pathPrefix + p.name, Message: p.loss})
		}
	}
	return problems
}

// lostPath is LostCheck for the paths. One that is unknown delays a try only if it worked with the
// config that the try replaces, and Kubernetes can be read. Otherwise it would block a repair.
func lostPath(in *Input, r *statefile.RolloutState) (why string, blame bool) {
	seen, _ := in.Observed(r.Machine)
	awaitsProof := in.Record(r.Machine).Paths.Config == r.From && NodeUnchecked(seen) == ""
	for _, p := range keptPaths(in, r.Machine) {
		if p.works == talos.No {
			return p.loss, true
		}
		if p.works == talos.Unknown && awaitsProof {
			why = "the path " + p.title + " has not been checked"
		}
	}
	return why, false
}

// observedPath is the state of a path, with the texts that describe it.
type observedPath struct {
	name, title string
	works       talos.Fact
	loss        string
}

func keptPaths(in *Input, name string) []observedPath {
	if in.Record(name).Paths.Working == "" {
		return nil
	}
	return slices.DeleteFunc(observePaths(in, name), func(p observedPath) bool { return !MustKeep(in, name, p.name) })
}

func observePaths(in *Input, name string) []observedPath {
	if in.outside == nil {
		return nil
	}
	seen, _ := in.Observed(name)
	endpoint, kubelet, clock := ActiveEndpoint(in, seen), in.outside.Kubelets[name], in.outside.TimeServers[name]
	kubeletLoss := fmt.Sprintf("the API server can no longer reach its kubelet (%s); routes and firewall rules must let the control planes connect to port 10250", kubelet.Problem)
	if seen.ServingCertificate == talos.No {
		kubeletLoss = "the API server can no longer reach its kubelet, which has no serving certificate; an approver must run before the kubelet requests one"
	}
	return []observedPath{
		{PathEndpoint, "to the cluster endpoint", in.outside.Endpoints[endpoint], "the cluster endpoint answered before the change, and " + endpoint + " does not"},
		{PathKubelet, "from the API server to its kubelet", kubelet.Works, kubeletLoss},
		{PathTime, "to its time servers", clock.Works, clock.Problem + ", so its kubelet would not start after a boot"},
	}
}
