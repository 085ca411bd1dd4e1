package harness

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes"

	"ichor.maesh.dev/test/talossim"
	"ichor.maesh.dev/test/talossim/machined"
	"ichor.maesh.dev/test/talossim/member"
	"ichor.maesh.dev/test/talossim/world"
)

// Simulated is a real Kubernetes on simulated machines: on each control plane an API server over
// that machine's own etcd, and a kubelet on every machine.
type Simulated struct {
	// Endpoint is the cluster endpoint URL, which forwards to an available control plane.
	Endpoint string
	// API is a client of the endpoint, for the test's own use.
	API kubernetes.Interface
	// Kubelets are those of the machines, by name.
	Kubelets map[string]*Kubelet
	// issuing is the CA of the API server that started last, in PEM.
	issuing atomic.Value
}

// hiddenPort is where an API server listens behind its machine's port 6443, which a machine that is off doesn't have.
const hiddenPort = 16443

// staticPodPeriod is how often it is looked whether a machine's API server should run.
const staticPodPeriod = 100 * time.Millisecond

// StartSimulated runs Kubernetes and its controllers on a simulated cluster until the test ends.
// The endpoint is a loopback address reserved for the test, and is served on port 6443.
//
// Each API server uses the extra arguments and CAs of its simulated static pod, and is killed when
// that pod terminates or the machine goes down. It is reached through the machine's simulated network link.
// Each simulated kubelet is reflected as a Node with the machine's boot ID, a Lease and running
// pods. Machine names must equal their hostnames, and farm must be configured for an external
// ("foreign") Kubernetes.
func StartSimulated(t testing.TB, farm *talossim.Farm, secrets *Secrets, endpoint string) *Simulated {
	t.Helper()
	return startSimulated(t, farm, secrets, endpoint, Port)
}

// StartSimulatedWithVIP is StartSimulated for machines that serve the endpoint as their virtual IP.
// [Simulated.Endpoint] is then a load balancer on another port, which stands in for KubePrism.
func StartSimulatedWithVIP(t testing.TB, farm *talossim.Farm, secrets *Secrets, vip string) *Simulated {
	t.Helper()
	return startSimulated(t, farm, secrets, vip, kubePrismPort)
}

const kubePrismPort = 7445

func startSimulated(t testing.TB, farm *talossim.Farm, secrets *Secrets, endpoint string, port int) *Simulated {
	t.Helper()
	path, address := Servers(t), net.JoinHostPort(endpoint, strconv.Itoa(port))
	s := &Simulated{Endpoint: "https://" + address, Kubelets: map[string]*Kubelet{}}
	var fronts []string
	ctx, cancel := context.WithCancel(context.Background())
	var running []chan struct{}
	for _, node := range farm.Nodes() {
		if node.Role() != talossim.ControlPlane {
			continue
		}
		fronts = append(fronts, net.JoinHostPort(node.Address(), strconv.Itoa(Port)))
		pod := newStaticPod(t, farm, node, secrets, path, endpoint)
		pod.issuing = &s.issuing
		running = append(running, make(chan struct{}))
		go pod.run(ctx, running[len(running)-1])
		t.Cleanup(func() { pod.show(t) })
	}
	t.Cleanup(func() {
		cancel()
		for _, one := range running {
			<-one
		}
	})
	balancer, err := world.OpenRelay(address, fronts)
	require.NoError(t, err)
	t.Cleanup(balancer.Close)
	s.API = secrets.Client(t, s.Endpoint)
	for _, node := range farm.Nodes() {
		s.Kubelets[node.Name()] = startSimulatedKubelet(t, s.API, node, secrets)
	}
	StartControllers(t, secrets, s.Endpoint)
	return s
}

// staticPod is the API server of a simulated control plane.
type staticPod struct {
	t         testing.TB
	farm      *talossim.Farm
	node      *talossim.Node
	address   netip.Addr
	clusterID string
	path      string
	server    *APIServer
	front     *world.Relay
	secrets   *Secrets
	endpoint  string
	issuing   *atomic.Value
}

func newStaticPod(t testing.TB, farm *talossim.Farm, node *talossim.Node, secrets *Secrets, path, endpoint string) *staticPod {
	t.Helper()
	address, err := netip.ParseAddr(node.Address())
	require.NoError(t, err)
	etcd := Etcd{Endpoints: []string{member.ClientURL(address)}}
	return &staticPod{t: t, farm: farm, node: node, address: address, clusterID: secrets.bundle.Cluster.ID, path: path, secrets: secrets, endpoint: endpoint,
		server: newAPIServer(t, secrets, node.Address(), hiddenPort, etcd, endpoint)}
}

// run keeps the API server as the simulator says, until ctx ends.
func (p *staticPod) run(ctx context.Context, done chan<- struct{}) {
	defer close(done)
	defer p.stop()
	tick := time.NewTicker(staticPodPeriod)
	defer tick.Stop()
	for ctx.Err() == nil {
		switch wanted := slices.Contains(p.farm.World().Kubernetes.APIs(p.clusterID), p.address); {
		case !wanted:
			p.stop()
		case p.server.process == nil || p.server.process.ended():
			if err := p.start(); err != nil {
				p.t.Errorf("the API server of %s: %v", p.address, err)
				return
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
	}
}

func (p *staticPod) start() (err error) {
	p.followCAs()
	args := slices.Concat(p.server.args, p.node.APIServerArgs())
	if p.server.process, err = launch(p.path, p.server.dir, "kube-apiserver", args...); err != nil || p.front != nil {
		return err
	}
	p.front, err = world.OpenRelay(net.JoinHostPort(p.address.String(), strconv.Itoa(Port)), []string{p.server.Address()},
		p.farm.World().Network.Link(p.address).Wrap)
	return err
}

// followCAs gives the server the CAs of the machine's config, as Talos does. The harness's own
// clients stay accepted.
func (p *staticPod) followCAs() {
	config := p.node.Config()
	if config == nil {
		return
	}
	cas, accepted := config.K8sAPIServerCAConfig(), p.secrets.CA()
	for _, ca := range cas.AcceptedCAs() {
		accepted = slices.Concat(accepted, ca.Crt)
	}
	p.issuing.Store(string(cas.IssuingCA().Crt))
	certificate, key := issue(p.t, cas.IssuingCA(), "kube-apiserver", nil, []string{p.endpoint, p.address.String()})
	write(p.t, p.server.dir, "server.crt", certificate)
	write(p.t, p.server.dir, "server.key", key)
	write(p.t, p.server.dir, "ca.crt", accepted)
}

func (p *staticPod) stop() {
	if p.front != nil {
		p.front.Close()
		p.front = nil
	}
	if p.server.process != nil {
		p.server.process.kill()
		p.server.process = nil
	}
}

// show shows the end of the log of an API server of a test that failed.
func (p *staticPod) show(t testing.TB) {
	if t.Failed() {
		log := &process{log: p.server.dir + "/kube-apiserver.log"}
		t.Logf("the end of %s:\n%s", log.log, log.tail())
	}
}

// startSimulatedKubelet plays the kubelet of a machine while the simulator says that it runs.
func startSimulatedKubelet(t testing.TB, api kubernetes.Interface, node *talossim.Node, secrets *Secrets) *Kubelet {
	t.Helper()
	k := newKubelet(api, node.Name(), func() kubeletState {
		state := kubeletState{Running: node.KubeletUp() && node.ReachesAPI(), BootID: node.BootID(), Version: node.KubeletVersion()}
		if !node.HasCNI() {
			state.NotReady = machined.NoCNI
		}
		return state
	})
	k.node.Status.NodeInfo.SystemUUID = node.UUID()
	k.node.Status.Addresses[0].Address = node.Address()
	if node.Role() == talossim.ControlPlane {
		k.node.Labels["node-role.kubernetes.io/control-plane"] = ""
		k.node.Spec.Taints = []corev1.Taint{{Key: "node-role.kubernetes.io/control-plane", Effect: corev1.TaintEffectNoSchedule}}
	}
	k.start(t)
	return k
}
