package reconcile

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/health"
)

const (
	// kubeletInterval is how often the path to an unchanged kubelet is checked, and kubeletTimeout bounds one check.
	kubeletInterval = 5 * time.Minute
	kubeletTimeout  = 5 * time.Second
	// kubeletRetry replaces kubeletInterval after a failure, and kubeletLasting is how long one must last to be reported.
	kubeletRetry, kubeletLasting = 30 * time.Second, 2 * kubeletTimeout
	// otherKubelets is how many a changed API server is asked about. One of them may fail by itself meanwhile.
	otherKubelets = 3
	// routineChecks limits those checks in one pass. They run together, so a pass waits for two timeouts at most.
	routineChecks = 64
)

// kubeletCheck is the last check of the path to one kubelet.
type kubeletCheck struct {
	path core.Path
	// at is when it ended, and since when the first check with this result began.
	at, since statefile.Instant
	// of identifies the kubelet and its config. The result says nothing about any other.
	of string
}

func (c kubeletCheck) interval() time.Duration {
	if c.path.Works == fact.No {
		return kubeletRetry
	}
	return kubeletInterval
}

// apiServer is a client that uses one API server.
type apiServer struct {
	// machine is "" for the cluster endpoint.
	machine string
	api     gate.KubernetesAPI
}

// kubeletInstance returns kubeletCheck.of, or "" if the kubelet does not run or has no Node.
func kubeletInstance(in *core.Input, outside *core.Outside, name string) string {
	seen, _ := in.Observed(name)
	kubelet, _ := talos.ServiceNamed(seen.Services, health.Kubelet)
	_, registered := outside.Nodes.Nodes[name]
	if !registered || kubelet.State != "Running" || kubelet.Healthy != fact.Yes {
		return ""
	}
	return fmt.Sprint(seen.BootID, seen.ActiveDigest, kubelet.Started.UnixNano(), seen.ServingCertificate)
}

// observeKubelets checks the paths that are due, and adds the last results to outside.
func (pp *pathProbes) observeKubelets(ctx context.Context, in *core.Input, outside *core.Outside) {
	now := pp.clocks.Now()
	maps.DeleteFunc(pp.kubelets, func(name string, check kubeletCheck) bool { return check.of != kubeletInstance(in, outside, name) })
	var changing, routine []string
	for _, name := range slices.Sorted(maps.Keys(outside.Nodes.Nodes)) {
		last, checked := pp.kubelets[name]
		switch {
		case kubeletInstance(in, outside, name) == "":
		case core.MustKeep(in, name, core.PathKubelet):
			changing = append(changing, name)
		case !checked || now.Passed(last.at) >= last.interval():
			routine = append(routine, name)
		}
	}
	slices.SortStableFunc(routine, func(a, b string) int {
		return cmp.Compare(pp.kubelets[a].at.Monotonic, pp.kubelets[b].at.Monotonic)
	})
	pp.checkKubelets(ctx, in, outside, changing, routine[:min(len(routine), routineChecks)])
}

// checkKubelets asks every ready API server about a machine that is changing, and one about the others.
func (pp *pathProbes) checkKubelets(ctx context.Context, in *core.Input, outside *core.Outside, changing, routine []string) {
	names := slices.Concat(changing, routine)
	var servers []apiServer
	if len(names) > 0 {
		servers = pp.readyAPIServers(ctx, in)
	}
	began := pp.clocks.Now()
	paths := make([]core.Path, len(names))
	var group sync.WaitGroup
	for n, name := range names {
		asked := servers
		if n >= len(changing) {
			asked = oneFor(name, servers)
		}
		group.Go(func() {
			node := outside.Nodes.Nodes[name].Name
			paths[n] = pp.reachKubelet(ctx, asked, node)
			if paths[n].Works == fact.No && pp.kubelets[name].path.Works == fact.Unknown {
				paths[n] = pp.reachKubelet(ctx, asked, node) // A run without an agent may have no later check.
			}
		})
	}
	group.Wait()
	if pp.kubelets == nil {
		pp.kubelets = map[string]kubeletCheck{}
	}
	for n, name := range names {
		last := pp.kubelets[name]
		check := kubeletCheck{path: paths[n], at: pp.clocks.Now(), since: began, of: kubeletInstance(in, outside, name)}
		if check.path.Works == fact.Unknown && last.path.Works != fact.Unknown && !core.MustKeep(in, name, core.PathKubelet) {
			check.path = last.path // Otherwise one lost reply would leave the next change unchecked.
		}
		if check.path.Works == last.path.Works {
			check.since = last.since
		}
		check.path.New = check.at.Passed(check.since) < kubeletLasting
		pp.kubelets[name] = check
	}
	outside.Kubelets = make(map[string]core.Path, len(pp.kubelets))
	for name, check := range pp.kubelets {
		outside.Kubelets[name] = check.path
	}
}

// oneFor prefers the API server of another machine, because a firewall does not filter local connections.
func oneFor(name string, servers []apiServer) []apiServer {
	if len(servers) > 1 && servers[0].machine == name {
		return servers[1:2]
	}
	return servers[:min(len(servers), 1)]
}

// readyAPIServers returns the API servers that have answered in this pass, or else the endpoint.
func (pp *pathProbes) readyAPIServers(ctx context.Context, in *core.Input) (servers []apiServer) {
	for _, m := range in.Cluster.Machines {
		if server, ready := pp.apiServerOf(ctx, in, m); ready {
			servers = append(servers, server)
		}
	}
	if endpoint := pp.endpoints[in.Cluster.Endpoint()]; len(servers) == 0 && endpoint.problem == "" {
		return []apiServer{{api: endpoint.api}}
	}
	return servers
}

func (pp *pathProbes) apiServerOf(ctx context.Context, in *core.Input, m *schema.TalosMachine) (server apiServer, ready bool) {
	seen, _ := in.Observed(m.Metadata.Name)
	if seen.APIServer.Ready != fact.Yes || seen.Active == nil {
		return server, false
	}
	address := net.JoinHostPort(m.Spec.Host(), strconv.Itoa(seen.Active.K8sAPIServerConfig().APIPort()))
	api, err := pp.kube.open(ctx, []string{"https://" + address})
	return apiServer{m.Metadata.Name, api}, err == nil
}

// reachOtherKubelet asks a control plane's API server for the kubelets of other machines, until one answers.
func (pp *pathProbes) reachOtherKubelet(ctx context.Context, in *core.Input, outside *core.Outside, name string) (path core.Path) {
	m := in.Cluster.Machine(name)
	if m == nil {
		return path
	}
	server, ready := pp.apiServerOf(ctx, in, m)
	blocked := in.Seen[name].APIServer.Blocked
	if len(in.Cluster.Machines) > 1 && (blocked || ready && outside.Nodes.Problem != "") {
		return core.Path{Doubt: "Ichor cannot use its API server"}
	}
	if !ready || outside.Nodes.Problem != "" {
		return path
	}
	others := xslices.Filter(slices.Sorted(maps.Keys(outside.Nodes.Nodes)), func(other string) bool {
		return other != name && kubeletInstance(in, outside, other) != "" && outside.Nodes.Nodes[other].Ready == fact.Yes
	})
	if len(others) == 0 && core.MustKeep(in, name, core.PathOtherKubelets) {
		return core.Path{Works: fact.Yes} // The others have gone down, which must not hold this change.
	}
	for _, other := range others[:min(len(others), otherKubelets)] {
		path = pp.reachKubelet(ctx, []apiServer{server}, outside.Nodes.Nodes[other].Name)
		if path.Works == fact.Yes {
			break
		}
	}
	return path
}

// reachKubelet asks the servers together, and returns the first one's failure. The path works if one
// server reaches the kubelet and none fails to.
func (pp *pathProbes) reachKubelet(ctx context.Context, servers []apiServer, node string) core.Path {
	ctx, cancel := context.WithTimeout(ctx, kubeletTimeout)
	defer cancel()
	problems, errs := make([]string, len(servers)), make([]error, len(servers))
	var group sync.WaitGroup
	for n, server := range servers {
		group.Go(func() { problems[n], errs[n] = server.api.ReachKubelet(ctx, node) })
	}
	group.Wait()
	if problem := cmp.Or(problems...); problem != "" {
		return core.Path{Works: fact.No, Problem: pp.scrubber.Text(problem)}
	}
	if !slices.Contains(errs, nil) {
		return core.Path{Doubt: core.ProbeFailed}
	}
	return core.Path{Works: fact.Yes}
}
