package gate

import (
	"context"
	"errors"

	"github.com/cosi-project/runtime/pkg/state"
	"k8s.io/client-go/rest"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/reconcile/internal/kubecheck"
	"ichor.maesh.dev/talos"
)

// ResourceReader is the optional part of Session that Kubernetes upgrades need.
type ResourceReader interface {
	State() state.State
	Manifests(ctx context.Context) ([]talos.Manifest, error)
	Close() error
}

// KubernetesUpgrader is the optional part of Kubernetes that they need.
type KubernetesUpgrader interface {
	RESTConfig() *rest.Config
	SyncManifests(ctx context.Context, manifests kube.Manifests) (kube.ManifestReport, error)
}

var (
	_ ResourceReader     = (*talos.Session)(nil)
	_ KubernetesUpgrader = (*kube.Client)(nil)
)

func (g *Gate) dialReader(ctx context.Context, target talos.Target) (ResourceReader, error) {
	session, err := g.Nodes.Dial(ctx, target)
	if err != nil {
		return nil, err
	}
	if reader, ok := session.(ResourceReader); ok {
		return reader, nil
	}
	_ = session.Close()
	return nil, errors.New("this Talos client cannot read resources")
}

func sendCheckKubernetes(ctx context.Context, d delivery) error {
	api, ok := d.gate.Kubernetes.(KubernetesUpgrader)
	if !ok {
		return errors.New("this Kubernetes client cannot check for removed APIs")
	}
	cluster, targets := kubecheck.Cluster{API: api.RESTConfig()}, map[string]talos.Target{}
	for _, target := range d.Action.Reads {
		if targets[target.Name] = target; target.ControlPlane {
			cluster.ControlPlanes = append(cluster.ControlPlanes, target.Name)
		} else {
			cluster.Workers = append(cluster.Workers, target.Name)
		}
	}
	var open ResourceReader
	closeOpen := func() {
		if open != nil {
			_ = open.Close()
		}
	}
	defer closeOpen()
	cluster.State = func(ctx context.Context, name string) (_ state.State, err error) {
		closeOpen()
		if open, err = d.gate.dialReader(ctx, targets[name]); err != nil {
			return nil, err
		}
		return open.State(), nil
	}
	return kubecheck.Run(ctx, cluster, d.Action.Facts["from"], d.Action.Facts["to"])
}
