package core

import (
	"cmp"
	"fmt"
	"time"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/reconcile/engine/nodeaddress"
	"ichor.maesh.dev/talos"
)

// A machine can be healthy although it could not boot again, because open connections, a clock that
// is in sync and stored images hide what it has lost. This table has what Talos's services wait for,
// and what the clients of a machine need. A config change must keep each row that worked before it.

// The names of the needs. They are stored.
const (
	PathEndpoint      = "endpoint"
	PathKubelet       = "kubelet"
	PathOtherKubelets = "kubelets"
	PathTime          = "time"
	PathRegistry      = "registry"
	pathPorts         = "ports"
	pathSources       = "sources"
	checkAddress      = "address"
	checkNode         = "node"
	checkReadyz       = "readyz"
)

// NoNewConnection is the problem of a machine that keeps established connections, and refuses new ones.
const NoNewConnection = "the agent could not open a new connection to its Talos API; a firewall rule for port 50000 must allow the agent's address"

// ProbeFailed is the Doubt of a probe whose error has no plainer description.
const ProbeFailed = "the probe failed"

// Path is what is known of one need.
type Path struct {
	Works fact.Fact
	// Problem is why it does not work, or why that is not known yet. New is set if a failure has yet to last.
	Problem string
	New     bool
	// Doubt is why the need could not be tested. It may be met, even if the probe has failed.
	Doubt string
	// LockedOut is set if the probe could not open a new connection to the machine.
	LockedOut bool
}

// baseline says how Ichor knows that a need was met before a change.
type baseline int

const (
	// beforeChange is recorded in MachineState.Paths before every change. A machine that has lost
	// the need is unhealthy. The annotation lost-path waives it.
	beforeChange baseline = iota
	// beforeTry is recorded in RolloutState.Passed, and checked only during that try.
	beforeTry
	// byService needs no record, because the service that depends on it still runs.
	byService
)

// need is a row of the table.
type need struct {
	name, title string
	baseline    baseline
	// prove returns what is observed now. A row that nothing can test counts as working.
	prove func(in *Input, name string) Path
	// waived reports whether a need that works is still not recorded. It may be nil.
	waived func(in *Input, name string) bool
	// external is set if others can break it at any time. A staged config does not record it, because its boot can be days away.
	external bool
}

func (n need) isWaived(in *Input, name string) bool { return n.waived != nil && n.waived(in, name) }

// needs is ordered so that a cause precedes what follows from it.
func needs() []need {
	return []need{
		// The kubelet and etcd wait for an address in their subnets.
		{name: checkAddress, baseline: byService, prove: proveAddress},
		// Ichor's own connection to the API server shows a firewall that would lock it out.
		{name: checkReadyz, baseline: beforeTry, prove: proveAPIAccess},
		// etcd needs its peers, a worker needs trustd for its Talos API, and pods need the other Nodes.
		// A machine's own firewall is evaluated before it is sent, so this row fails if its address changes.
		{name: pathPorts, title: "through the other machines' firewalls", prove: provePorts},
		// The same holds for the address that it uses. That has its own name, because a stored "ports" does not prove it.
		{name: pathSources, title: "from its selected addresses", prove: proveSources, waived: noFirewalls},
		// The kubelet registers through the cluster endpoint.
		{name: PathEndpoint, title: "to the cluster endpoint", prove: proveEndpoint, waived: endpointUnwatched},
		// Logs, exec and metrics need both halves of the path from an API server to a kubelet.
		{name: PathKubelet, title: "from the API server to its kubelet", prove: proveKubelet},
		{name: PathOtherKubelets, title: "from its API server to the other kubelets",
			prove: probed(PathOtherKubelets, "its API server can no longer reach another machine's kubelet (%s)")},
		// The kubelet, etcd and trustd wait for the time. That needs a route, and usually DNS.
		{name: PathTime, title: "to its time servers", prove: proveTime},
		// The kubelet and etcd pull their images after a wipe or an upgrade. That needs DNS and a route too.
		{name: PathRegistry, title: "to the registry of its kubelet", external: true,
			prove: probed(PathRegistry, "%s, so it cannot pull images (if that is intended, allow the change lost-path, and then retry the machine)")},
		// A renewed lease shows that the kubelet still reaches the API.
		{name: checkNode, baseline: beforeTry, prove: proveLease},
	}
}

func worksUnless(problem string) Path {
	if problem != "" {
		return Path{Works: fact.No, Problem: problem}
	}
	return Path{Works: fact.Yes}
}

func proveAddress(in *Input, name string) Path {
	seen, _ := in.Observed(name)
	return worksUnless(nodeaddress.Stranded(seen.Active, seen.Observation))
}

func proveAPIAccess(in *Input, name string) Path {
	if seen, _ := in.Observed(name); seen.APIServer.Blocked {
		return worksUnless("the agent can no longer connect to its API server; a firewall rule must allow the agent's address")
	}
	return Path{Works: fact.Yes}
}

func provePorts(in *Input, name string) Path {
	return worksUnless(in.Seen[name].Config.Firewall.ShutOut)
}

func proveSources(in *Input, name string) Path {
	return worksUnless(in.Seen[name].Config.Firewall.SourceShutOut)
}

func noFirewalls(in *Input, name string) bool { return !in.Seen[name].Config.Firewall.InCluster }

func proveEndpoint(in *Input, name string) Path {
	seen, _ := in.Observed(name)
	endpoint := ActiveEndpoint(in, seen)
	works, watched := in.outside.Endpoints[endpoint]
	path := Path{Works: works}
	if works == fact.No {
		path.Problem = "the cluster endpoint answered before the change, and " + endpoint + " does not"
	}
	switch {
	case works == fact.No && !in.outside.EndpointAnswered:
		path.Doubt = "it has never answered Ichor"
	case works == fact.Unknown && watched:
		path.Doubt = CannotReadKubernetes
	}
	return path
}

// endpointUnwatched exempts a worker that keeps its endpoint, because an endpoint can fail for many reasons.
func endpointUnwatched(in *Input, name string) bool {
	return !MovesEndpoint(in, name) && !IsControlPlane(in.Cluster.Machine(name))
}

func proveKubelet(in *Input, name string) Path {
	path := in.outside.Kubelets[name]
	seen, _ := in.Observed(name)
	if path.Works == fact.Unknown && RunsReady(seen) { // Otherwise no kubelet serves the path.
		return Path{Doubt: cmp.Or(NodeUnchecked(seen), path.Doubt)}
	}
	if path.Works != fact.No {
		return Path{Works: path.Works}
	}
	if seen.ServingCertificate == fact.No {
		return worksUnless("the API server can no longer reach its kubelet, which has no serving certificate; an approver must run before the kubelet requests one")
	}
	return worksUnless(fmt.Sprintf("the API server can no longer reach its kubelet (%s); routes and firewall rules must let the control planes connect to port 10250", path.Problem))
}

// probed returns the proof of a need that the worker probes. loss has one %s for the probe's problem.
func probed(need, loss string) func(*Input, string) Path {
	return func(in *Input, name string) Path {
		path := in.outside.Probed[Probe{name, need}]
		if path.Works == fact.No && !path.LockedOut {
			path.Problem = fmt.Sprintf(loss, path.Problem)
		}
		return path
	}
}

func proveTime(in *Input, name string) Path {
	if in.outside.Probed[Probe{name, PathTime}].Problem != talos.NoTimeWithoutNTS {
		return probed(PathTime, "%s, so its kubelet would not start after a boot")(in, name)
	}
	return Path{
		Works: fact.No,
		Doubt: "Talos can test them only without NTS, which gets no answer",
		Problem: talos.NoTimeWithoutNTS + " any more, so its kubelet may not start after a boot " +
			"(if they serve only NTS, allow the change lost-path, and then retry the machine)",
	}
}

func proveLease(in *Input, name string) Path {
	seen, _ := in.Observed(name)
	if seen.outside.unread != "" {
		return Path{Problem: "its Node cannot be checked, because " + seen.outside.unread}
	}
	var age time.Duration
	if r := in.State.FlightOf(name).Rollout; r != nil {
		age = in.Elapsed(r.Since)
	}
	if !seen.outside.read || seen.outside.reporting && leaseRenewed(in, seen, age) {
		return Path{Works: fact.Yes}
	}
	if age < in.Timing.Quiet {
		return Path{Problem: leaseNotRenewed}
	}
	return worksUnless(leaseNotRenewed)
}
