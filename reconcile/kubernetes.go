package reconcile

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"slices"
	"time"

	"ichor.maesh.dev/internal/network/nodeproxy"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/talos/secretbundle"
)

// kubeClient is a cluster's Kubernetes client, and the progress of its drains.
type kubeClient struct {
	*scope
	secrets *secretsBundle

	connect func(bundle *secretbundle.Bundle, servers []string) (gate.Kubernetes, error)

	// api was opened for servers, with bundle.
	api     gate.KubernetesAPI
	servers []string
	bundle  *secretbundle.Bundle
	// drains has the last eviction round of each current drain, by DrainKey.
	drains map[string]*kube.Drain
}

// lastClient returns the client that was last opened, or nil.
func (kc *kubeClient) lastClient() gate.KubernetesAPI { return kc.api }

func (kc *kubeClient) drain(key string) *kube.Drain { return kc.drains[key] }

func (kc *kubeClient) noteDrain(key string, drain kube.Drain) {
	if kc.drains == nil {
		kc.drains = map[string]*kube.Drain{}
	}
	kc.drains[key] = &drain
}

// certificateLife is how long a certificate for the Kubernetes API lives: it is made anew for each connection.
const certificateLife = 10 * time.Minute

// OpenKubernetes returns a function that creates Kubernetes clients with certificates issued from a
// cluster's bundle. They use system:masters, so that Ichor can evict pods and manage Nodes without
// first installing RBAC roles.
func OpenKubernetes(now func() time.Time) func(*secretbundle.Bundle, []string) (gate.Kubernetes, error) {
	return func(bundle *secretbundle.Bundle, servers []string) (gate.Kubernetes, error) {
		client, err := kube.New(kube.Options{Servers: servers, CA: bundle.KubernetesCA(), CertificateFor: func(root *x509.Certificate) (tls.Certificate, error) {
			return bundle.For(root).MintKubernetes("ichor", []string{secretbundle.GroupMasters}, certificateLife, now())
		}})
		if err != nil {
			return nil, err
		}
		return client, nil
	}
}

// kubernetesLook bounds one look at the Kubernetes API.
const kubernetesLook = 20 * time.Second

// open creates a client that is bound to the cluster's node proxy.
func (kc *kubeClient) open(ctx context.Context, servers []string) (gate.KubernetesAPI, error) {
	api, err := kc.connect(kc.secrets.bundle(), servers)
	if err != nil {
		return nil, err
	}
	nodeproxy.Bind(ctx, api)
	return gate.AdaptKubernetes(api), nil
}

// client returns a client for the cluster's current API servers, or nil and the reason why there is none.
func (kc *kubeClient) client(ctx context.Context, desired core.Cluster) (gate.KubernetesAPI, string) {
	if !kc.available() {
		return nil, gate.ErrNoKubernetes.Error()
	}
	servers := core.KubernetesServers(desired)
	if kc.api == nil || !slices.Equal(kc.servers, servers) || kc.bundle != kc.secrets.bundle() {
		api, err := kc.open(ctx, servers)
		if err != nil {
			return nil, kc.scrubber.Text(err.Error())
		}
		kc.api, kc.servers, kc.bundle = api, servers, kc.secrets.bundle()
	}
	return kc.api, ""
}

// look asks the Kubernetes API what it says of the cluster's machines.
func (kc *kubeClient) look(ctx context.Context, desired core.Cluster, in *core.Input) *core.KubernetesView {
	api, problem := kc.client(ctx, desired)
	view := &core.KubernetesView{Nodes: map[string]kube.Node{}, Problem: problem}
	if problem == "" {
		view = kc.readNodes(ctx, api, in)
	}
	if in.State.Lock == nil {
		kc.drains = nil // Every drain holds the lock.
	}
	view.Drains = kc.drains
	return view
}

// readNodes reads the Nodes and matches them to the machines.
func (kc *kubeClient) readNodes(ctx context.Context, api gate.KubernetesAPI, in *core.Input) *core.KubernetesView {
	view := &core.KubernetesView{Nodes: map[string]kube.Node{}}
	ctx, cancel := context.WithTimeout(ctx, kubernetesLook)
	defer cancel()
	nodes, err := api.Nodes(ctx)
	if err != nil {
		view.Problem = kc.scrubber.Text(err.Error())
		return view
	}
	core.MatchNodes(view, in, nodes)
	if pending := in.State.LoneIntent(); in.State.KubeProxy != nil || pending != nil && pending.Action == string(core.ActDeleteKubeProxy) {
		view.KubeProxy = &core.KubeProxyView{}
		if view.KubeProxy.KubeProxy, err = api.KubeProxy(ctx); err != nil {
			view.KubeProxy.Problem = kc.scrubber.Text(err.Error())
		}
	}
	return view
}

func (kc *kubeClient) readWorkloads(ctx context.Context, desired core.Cluster, into *core.Workloads) {
	api, problem := kc.client(ctx, desired)
	if into.Problem = problem; problem != "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, kubernetesLook)
	defer cancel()
	var err error
	if into.View, err = api.Workloads(ctx, into.Query); err != nil {
		into.Problem, into.Readable = kc.scrubber.Text(err.Error()), !errors.Is(err, errors.ErrUnsupported)
	}
}

// available reports whether the agent can reach Kubernetes at all.
func (kc *kubeClient) available() bool { return kc.connect != nil }
