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

	"ichor.maesh.dev/internal/health"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/gate"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

const (
	// kubeletInterval is how often the path to an unchanged kubelet is checked, and kubeletTimeout bounds one check.
	kubeletInterval = 5 * time.Minute
	kubeletTimeout  = 5 * time.Second
	// routineChecks limits those checks in one pass. They run together, so a pass waits for two timeouts at most.
	routineChecks = 64
)

// kubeletCheck is the last check of the path to one kubelet.
type kubeletCheck struct {
	path core.Path
	at   statefile.Instant
	// of identifies the kubelet and its config. The result says nothing about any other.
	of string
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
	if !registered || kubelet.State != "Running" || kubelet.Healthy != talos.Yes {
		return ""
	}
	return fmt.Sprint(seen.BootID, seen.ActiveDigest, kubelet.Started.UnixNano(), seen.ServingCertificate)
}

// observeKubelets checks the paths that are due, and adds the last results to outside.
func (w *worker) observeKubelets(ctx context.Context, in *core.Input, outside *core.Outside) {
	now := w.agent.clocks.Now()
	maps.DeleteFunc(w.kube.kubelets, func(name string, check kubeletCheck) bool { return check.of != kubeletInstance(in, outside, name) })
	var changing, routine []string
	for _, name := range slices.Sorted(maps.Keys(outside.Nodes.Nodes)) {
		last, checked := w.kube.kubelets[name]
		switch {
		case kubeletInstance(in, outside, name) == "":
		case core.MustKeep(in, name, core.PathKubelet):
			changing = append(changing, name)
		case !checked || now.Passed(last.at) >= kubeletInterval:
			routine = append(routine, name)
		}
	}
	slices.SortStableFunc(routine, func(a, b string) int {
		return cmp.Compare(w.kube.kubelets[a].at.Monotonic, w.kube.kubelets[b].at.Monotonic)
	})
	w.checkKubelets(ctx, in, outside, changing, routine[:min(len(routine), routineChecks)])
}

// checkKubelets asks every ready API server about a machine that is changing, and one about the others.
func (w *worker) checkKubelets(ctx context.Context, in *core.Input, outside *core.Outside, changing, routine []string) {
	names := slices.Concat(changing, routine)
	var servers []apiServer
	if len(names) > 0 {
		servers = w.readyAPIServers(ctx, in)
	}
	paths := make([]core.Path, len(names))
	var group sync.WaitGroup
	for n, name := range names {
		asked := servers
		if n >= len(changing) {
			asked = oneFor(name, servers)
		}
		group.Go(func() {
			node := outside.Nodes.Nodes[name].Name
			paths[n] = w.reachKubelet(ctx, asked, node)
			if paths[n].Works == talos.No && w.kube.kubelets[name].path.Works == talos.Unknown {
				paths[n] = w.reachKubelet(ctx, asked, node) // A first result is reported at once, so it must be no lost packet.
			}
		})
	}
	group.Wait()
	if w.kube.kubelets == nil {
		w.kube.kubelets = map[string]kubeletCheck{}
	}
	for n, name := range names {
		last := w.kube.kubelets[name].path
		paths[n].New = last.Works == talos.Yes
		if paths[n].Works == talos.Unknown && !core.MustKeep(in, name, core.PathKubelet) {
			paths[n] = last // Otherwise one lost reply would leave the next change unchecked.
		}
		w.kube.kubelets[name] = kubeletCheck{paths[n], w.agent.clocks.Now(), kubeletInstance(in, outside, name)}
	}
	outside.Kubelets = make(map[string]core.Path, len(w.kube.kubelets))
	for name, check := range w.kube.kubelets {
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
func (w *worker) readyAPIServers(ctx context.Context, in *core.Input) (servers []apiServer) {
	for _, m := range in.Cluster.Machines {
		seen, _ := in.Observed(m.Metadata.Name)
		if seen.APIServer.Ready != talos.Yes || seen.Active == nil {
			continue
		}
		address := net.JoinHostPort(m.Spec.Host(), strconv.Itoa(seen.Active.K8sAPIServerConfig().APIPort()))
		if api, err := w.openKubernetes(ctx, []string{"https://" + address}); err == nil {
			servers = append(servers, apiServer{m.Metadata.Name, api})
		}
	}
	if endpoint := w.kube.endpoints[in.Cluster.Object.Spec.Endpoint]; len(servers) == 0 && endpoint.problem == "" {
		return []apiServer{{api: endpoint.api}}
	}
	return servers
}

// reachKubelet asks the servers together, and returns the first one's failure. The path works if one
// server reaches the kubelet and none fails to.
func (w *worker) reachKubelet(ctx context.Context, servers []apiServer, node string) (path core.Path) {
	ctx, cancel := context.WithTimeout(ctx, kubeletTimeout)
	defer cancel()
	problems, errs := make([]string, len(servers)), make([]error, len(servers))
	var group sync.WaitGroup
	for n, server := range servers {
		group.Go(func() { problems[n], errs[n] = server.api.ReachKubelet(ctx, node) })
	}
	group.Wait()
	if problem := cmp.Or(problems...); problem != "" {
		return core.Path{Works: talos.No, Problem: w.agent.scrubber.Text(problem)}
	}
	if slices.Contains(errs, nil) {
		path.Works = talos.Yes
	}
	return path
}
