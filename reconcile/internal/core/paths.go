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
// change therefore records the outside checks that pass before it, and must leave them passing.

// The checks that a change must not break. The names are stored.
const (
	checkNode     = "node"
	checkReadyz   = "readyz"
	checkEndpoint = "endpoint"
	checkKubelet  = "kubelet"
	checkTime     = "time"
)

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

// PassedBeforeTry lists the outside checks that a machine passes now, in the form of RolloutState.Passed.
func PassedBeforeTry(in *Input, name string) string {
	if in.outside == nil {
		return ""
	}
	seen, _ := in.Observed(name)
	var passed []string
	if seen.outside.reporting {
		passed = append(passed, checkNode)
	}
	if seen.APIServer.Ready == talos.Yes {
		passed = append(passed, checkReadyz)
	}
	if in.outside.TimeServers[name].Works == talos.Yes {
		passed = append(passed, checkTime)
	}
	watchEndpoint := IsControlPlane(in.Cluster.Machine(name)) || movesEndpoint(in, seen)
	return strings.Join(append(passed, workingPaths(in, name, watchEndpoint)...), ",")
}

// PassedBeforeReboot is PassedBeforeTry for a staged config. A failure costs a second reboot, so an
// endpoint counts only if the change replaces it.
func PassedBeforeReboot(in *Input, name string) string {
	if in.outside == nil {
		return ""
	}
	seen, _ := in.Observed(name)
	return strings.Join(workingPaths(in, name, movesEndpoint(in, seen)), ",")
}

func movesEndpoint(in *Input, seen Seen) bool {
	return ActiveEndpoint(in, seen) != in.Cluster.Object.Spec.Endpoint
}

func workingPaths(in *Input, name string, watchEndpoint bool) (passed []string) {
	seen, _ := in.Observed(name)
	if watchEndpoint && in.outside.Endpoints[ActiveEndpoint(in, seen)] == talos.Yes {
		passed = append(passed, checkEndpoint)
	}
	if in.outside.Kubelets[name].Works == talos.Yes {
		passed = append(passed, checkKubelet)
	}
	return passed
}

// WatchesKubelet reports whether a machine's rollout has yet to show that the path to its kubelet has survived.
func WatchesKubelet(s *statefile.State, name string) bool {
	r := FlightOf(s, name).Rollout
	return r != nil && passedBefore(r, checkKubelet) && (Trying(s, name) || r.Phase == PhaseReboot)
}

// WatchesTime reports whether a machine tries a config that must leave it a time server. Talos keeps the
// time in sync for the rest of a boot, so nothing else would show the loss.
func WatchesTime(s *statefile.State, name string) bool {
	r := FlightOf(s, name).Rollout
	return r != nil && passedBefore(r, checkTime) && Trying(s, name)
}

func passedBefore(r *statefile.RolloutState, check string) bool {
	return slices.Contains(strings.Split(r.Passed, ","), check)
}

// NodeIsNew reports whether a machine fails only because of a Node that it did not have before a rollout's change.
func NodeIsNew(r *statefile.RolloutState, seen Seen) bool {
	problems := Problems(seen)
	return seen.outside.reporting && len(problems) == 1 && problems.Has(health.Node) && !passedBefore(r, checkNode)
}

// LostCheck describes a check that passed before a rollout's change and does not pass now, or
// returns "". blame is false if the change need not be the cause.
func LostCheck(in *Input, r *statefile.RolloutState) (why string, blame bool) {
	if in.outside == nil {
		return "", false
	}
	seen, _ := in.Observed(r.Machine)
	if passedBefore(r, checkReadyz) && seen.APIServer.Blocked {
		return "the agent can no longer connect to its API server; a firewall rule must allow the agent's address", true
	}
	why, blame = lostPath(in, r)
	if blame || !passedBefore(r, checkNode) {
		return why, blame
	}
	age := in.Elapsed(RolloutMoment(r), r.Since)
	switch {
	case seen.outside.unread != "":
		return "its Node cannot be checked, because " + seen.outside.unread, false
	case seen.outside.read && (!seen.outside.reporting || !leaseRenewed(in, seen, age)):
		return leaseNotRenewed, age >= in.Timing.Quiet
	}
	return why, false
}

// lostPath is LostCheck for the endpoint, the kubelet and the time servers.
func lostPath(in *Input, r *statefile.RolloutState) (why string, blame bool) {
	if transition.LostPath.AllowedBy(in.Cluster.Object) {
		return "", false
	}
	seen, _ := in.Observed(r.Machine)
	for _, p := range pathsOf(in, seen, r.Machine) {
		switch {
		case !passedBefore(r, p.check):
		case p.works == talos.No:
			return p.loss, true
		case p.works == talos.Unknown:
			why = "the path " + p.name + " has not been checked"
		}
	}
	return why, false
}

// observedPath is a path with the text for its loss.
type observedPath struct {
	check, name string
	works       talos.Fact
	loss        string
}

func pathsOf(in *Input, seen Seen, machine string) []observedPath {
	endpoint, kubelet, clock := ActiveEndpoint(in, seen), in.outside.Kubelets[machine], in.outside.TimeServers[machine]
	kubeletLoss := fmt.Sprintf("the API server can no longer reach its kubelet (%s); a firewall must let the control planes connect to port 10250", kubelet.Problem)
	if seen.ServingCertificate == talos.No {
		kubeletLoss = "the API server can no longer reach its kubelet, which has no serving certificate; an approver must run before the kubelet requests one"
	}
	return []observedPath{
		{checkEndpoint, "to the cluster endpoint", in.outside.Endpoints[endpoint], "the cluster endpoint answered before the change, and " + endpoint + " does not"},
		{checkKubelet, "from the API server to its kubelet", kubelet.Works, kubeletLoss},
		{checkTime, "to its time servers", clock.Works, clock.Problem + ", so its kubelet would not start after a boot"},
	}
}

// pathProblems makes a machine unhealthy that has lost a path by booting a config, so that it is rolled back like any other.
func pathProblems(in *Input, name string) health.Problems {
	r := FlightOf(in.State, name).Rollout
	if r == nil || r.Phase != PhaseReboot {
		return nil
	}
	if why, blame := lostPath(in, r); blame {
		return health.Problems{{Component: "path", Message: why}}
	}
	return nil
}
