package gate

import (
	"context"

	"github.com/cosi-project/runtime/pkg/state"

	"ichor.maesh.dev/reconcile/internal/kubecheck"
	"ichor.maesh.dev/talos"
)

func sendCheckKubernetes(ctx context.Context, d delivery) error {
	cluster, targets := kubecheck.Cluster{API: d.api.RESTConfig()}, map[string]talos.Target{}
	for _, target := range d.Action.Reads {
		if targets[target.Name] = target; target.ControlPlane {
			cluster.ControlPlanes = append(cluster.ControlPlanes, target.Name)
		} else {
			cluster.Workers = append(cluster.Workers, target.Name)
		}
	}
	var open TalosSession
	closeOpen := func() {
		if open != nil {
			_ = open.Close()
		}
	}
	defer closeOpen()
	cluster.State = func(ctx context.Context, name string) (_ state.State, err error) {
		closeOpen()
		if open, err = d.gate.dial(ctx, targets[name], d.Action); err != nil {
			return nil, err
		}
		if resources := open.State(); resources != nil {
			return resources, nil
		}
		return nil, errMissing
	}
	return kubecheck.Run(ctx, cluster, d.Action.Facts["from"], d.Action.Facts["to"])
}
