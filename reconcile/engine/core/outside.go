package core

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/kube/storage/live"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/health"
)

// Outside is a cluster as a client of its Kubernetes API sees it. A machine's own report is not
// enough: one that has lost the API keeps showing its Node as Ready.
type Outside struct {
	// Nodes has a Problem if the API could not be read.
	Nodes *KubernetesView
	// Renewed bounds, by Node UID, how long ago each kubelet renewed its lease.
	Renewed map[string]time.Duration
	// EndpointProblem is why the cluster endpoint does not answer, or "".
	EndpointProblem string
	// EndpointAnswered reports that it has answered this computer, so that a missing route explains no
	// problem. EndpointDown reports that it has then failed for the quiet period.
	EndpointAnswered, EndpointDown bool
	// Endpoints says whether it and the endpoints in the active configs answer.
	Endpoints map[string]fact.Fact
	// Kubelets is by machine name. A result can be minutes old, unless its machine is being changed.
	Kubelets map[string]Path
	// Probed has only the machines that are being changed.
	Probed map[Probe]Path
	// Storage is nil if the storage systems are not known. It can be minutes old.
	Storage *live.Systems
}

// Probe identifies a need that is tested on a machine.
type Probe struct{ Machine, Need string }

// outsideView is what a machine's observation gains from [Input.SetOutside].
type outsideView struct {
	// causes precede the machine's own problems, and problems follow them.
	causes, problems health.Problems
	// read is set if its Node was read, and reporting if the kubelet still updates it.
	read, reporting bool
	// missing is set if Kubernetes has no Node for it.
	missing bool
	// unread is why its Node was not read, if it should have one.
	unread string
	// renewed is at least the age of its lease, if leased is set.
	leased  bool
	renewed time.Duration
	failure Failure
}

// CannotReadKubernetes is why a Node or a path was not checked.
const CannotReadKubernetes = "the agent cannot read the Kubernetes API"

// longestLease is the longest nodeLeaseDurationSeconds whose renewals, at a quarter of it, fit into a try.
const longestLease = 120

// SetOutside adds the Nodes, the paths and what the configs declare to the health of the observed machines.
func (in *Input) SetOutside(o *Outside) {
	in.outside = o
	readOnly := o != nil && ViewEtcd(in).ReadOnly()
	for name := range in.Seen {
		seen, ok := in.Observed(name)
		if !ok || seen.Mode != talos.ModeConfigured {
			continue
		}
		if o != nil && seen.Active != nil && seen.Active.Machine() != nil && !seen.Active.K8sNodeConfig().SkipNodeRegistration() {
			seen.addNode(o, name, readOnly)
		}
		if !readOnly { // During an alarm, no machine can take the virtual IP.
			seen.outside.problems = append(seen.outside.problems, pathProblems(in, name)...)
		}
		seen.outside.causes = addressProblems(seen)
		seen.outside.problems = append(seen.outside.problems, volumeProblems(in, name, seen)...)
		seen.outside.problems = append(seen.outside.problems, keyProblems(in, name, seen)...)
		seen.outside.problems = append(seen.outside.problems, KernelProblems(in, in.Record(name).Kernel, seen)...)
		in.Seen[name] = seen
	}
}

// Outside returns nil if the cluster was not observed from outside, as in a forecast.
func (in *Input) Outside() *Outside { return in.outside }

func (s *Seen) addNode(o *Outside, name string, readOnly bool) {
	if readOnly {
		s.outside.unread = "Kubernetes cannot update Nodes while etcd has an alarm"
		return
	}
	node, found := o.Nodes.Nodes[name]
	problem := ""
	switch {
	case o.Nodes.Problem != "":
		s.outside.unread = CannotReadKubernetes
	case !found && (o.Nodes.Doubts[name] != "" || len(o.Nodes.Strangers) > 0):
		s.outside.unread = "no Kubernetes Node matches the machine's UUID and name"
	case !found:
		problem = "it has no Node in Kubernetes"
		s.outside.missing = true
	case node.Ready != fact.Yes:
		problem = fmt.Sprintf("its Kubernetes Node is not Ready (%s)", cmp.Or(node.ReadyReason, "no reason given"))
	}
	s.outside.read = found
	if found {
		seconds, _ := s.Active.K8sKubeletConfig().ExtraConfig()["nodeLeaseDurationSeconds"].(int)
		s.outside.reporting = node.Ready != fact.Unknown
		s.outside.leased = seconds <= longestLease
		s.outside.renewed = o.Renewed[node.UID]
	}
	if problem != "" {
		s.NodeReady = fact.No
		s.outside.problems = health.Problems{{Component: health.Node, Message: problem}}
	}
}

// ExplainsItself reports whether a problem's message says more than any log.
func ExplainsItself(p health.Problem) bool {
	return IsKernelProblem(p) || strings.HasPrefix(p.Component, pathPrefix) || strings.HasPrefix(p.Component, addressPrefix)
}

// Problems returns what fails on a machine, by its own report and from outside.
func Problems(seen Seen) health.Problems {
	if seen.Refused != "" {
		return health.Check(seen.Observation)
	}
	problems := slices.Concat(seen.outside.causes, health.Check(seen.Observation))
	for _, outside := range seen.outside.problems {
		if n := slices.IndexFunc(problems, func(p health.Problem) bool { return p.Component == outside.Component }); n >= 0 {
			problems[n] = outside // Kubernetes gives the reason.
		} else {
			problems = append(problems, outside)
		}
	}
	problems = seen.outside.failure.explain(problems)
	if len(seen.Etcd.Alarms) > 0 {
		return withoutKubernetes(seen, problems)
	}
	return problems
}

// NodeUnchecked returns why a machine's Node could not be read from Kubernetes, or "".
func NodeUnchecked(seen Seen) string { return seen.outside.unread }

// leaseRenewed reports whether a machine's kubelet has reached the API since a change that is age
// old. A renewal in the first moments does not count, because the change may not have been in effect.
func leaseRenewed(in *Input, seen Seen, age time.Duration) bool {
	return !seen.outside.leased || in.Timing.Quiet == 0 || seen.outside.renewed <= age-in.Timing.Quiet/2
}

const leaseNotRenewed = "its kubelet has not renewed its Node's lease since the change"

// PassedChecks lists the outside checks that a machine passes now, in the form of RolloutState.Passed.
func PassedChecks(in *Input, name string) string {
	if in.outside == nil {
		return ""
	}
	seen, _ := in.Observed(name)
	var passed []string
	if seen.outside.reporting {
		passed = append(passed, checkNode)
	}
	if seen.APIServer.Ready == fact.Yes {
		passed = append(passed, checkReadyz)
	}
	return strings.Join(passed, ",")
}

// NodeIsNew reports whether a machine fails only because of a Node that it did not have before a rollout's change.
func NodeIsNew(r *clusterstate.RolloutState, seen Seen) bool {
	problems := Problems(seen)
	return seen.outside.reporting && len(problems) == 1 && problems.Has(health.Node) && !slices.Contains(r.Passed, checkNode)
}
