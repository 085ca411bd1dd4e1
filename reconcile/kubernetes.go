package reconcile

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"slices"
	"time"

	"ichor.maesh.dev/internal/nodeproxy"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/gate"
	"ichor.maesh.dev/talos"
)

// certificateLife is how long a certificate for the Kubernetes API lives: it is made anew for each connection.
const certificateLife = 10 * time.Minute

// OpenKubernetes returns a function that creates Kubernetes clients with certificates issued from a
// cluster's bundle. They use system:masters, so that Ichor can evict pods and manage Nodes without
// first installing RBAC roles.
func OpenKubernetes(now func() time.Time) func(*talos.Bundle, []string) (Kubernetes, error) {
	return func(bundle *talos.Bundle, servers []string) (Kubernetes, error) {
		client, err := kube.New(kube.Options{Servers: servers, CA: bundle.KubernetesCA(), CertificateFor: func(root *x509.Certificate) (tls.Certificate, error) {
			return bundle.For(root).MintKubernetes("ichor", []string{talos.GroupMasters}, certificateLife, now())
		}})
		if err != nil {
			return nil, err
		}
		return client, nil
	}
}

// kubernetesLook bounds one look at the Kubernetes API.
const kubernetesLook = 20 * time.Second

// openKubernetes creates a client that is bound to the cluster's node proxy.
func (w *worker) openKubernetes(ctx context.Context, servers []string) (gate.KubernetesAPI, error) {
	api, err := w.agent.config.OpenKubernetes(w.bundle, servers)
	if err != nil {
		return nil, err
	}
	nodeproxy.Bind(ctx, api)
	return gate.AdaptKubernetes(api), nil
}

// kubernetes gives the way to the cluster's Kubernetes API, made anew when its addresses changed; nil and why where there is none.
func (w *worker) kubernetes(ctx context.Context, desired Cluster) (gate.KubernetesAPI, string) {
	if w.agent.config.OpenKubernetes == nil {
		return nil, gate.ErrNoKubernetes.Error()
	}
	servers := core.KubernetesServers(desired)
	if w.kube.api == nil || !slices.Equal(w.kube.servers, servers) || w.kube.bundle != w.bundle {
		api, err := w.openKubernetes(ctx, servers)
		if err != nil {
			return nil, w.agent.scrubber.Text(err.Error())
		}
		w.kube.api, w.kube.servers, w.kube.bundle = api, servers, w.bundle
	}
	return w.kube.api, ""
}

// lookAtKubernetes asks the Kubernetes API what it says of the cluster's machines.
func (w *worker) lookAtKubernetes(ctx context.Context, desired Cluster, in *core.Input) *KubernetesView {
	api, problem := w.kubernetes(ctx, desired)
	view := &KubernetesView{Nodes: map[string]kube.Node{}, Problem: problem}
	if problem == "" {
		view = w.readNodes(ctx, api, in)
	}
	if in.State.Lock == nil {
		w.kube.drains = nil // Every drain holds the lock.
	}
	view.Drains = w.kube.drains
	return view
}

// readNodes reads the Nodes and matches them to the machines.
func (w *worker) readNodes(ctx context.Context, api gate.KubernetesAPI, in *core.Input) *KubernetesView {
	view := &KubernetesView{Nodes: map[string]kube.Node{}}
	ctx, cancel := context.WithTimeout(ctx, kubernetesLook)
	defer cancel()
	nodes, err := api.Nodes(ctx)
	if err != nil {
		view.Problem = w.agent.scrubber.Text(err.Error())
		return view
	}
	core.MatchNodes(view, in, nodes)
	if s := in.State; s.KubeProxy != nil || s.Intent != nil && s.Intent.Action == string(core.ActDeleteKubeProxy) {
		view.KubeProxy = &core.KubeProxyView{}
		if view.KubeProxy.KubeProxy, err = api.KubeProxy(ctx); err != nil {
			view.KubeProxy.Problem = w.agent.scrubber.Text(err.Error())
		}
	}
	return view
}
