package reconcile

import (
	"context"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/network/nodeproxy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/secretbundle"
)

// ObserveWithoutState returns the status of the machines that a revision declares for a cluster whose
// state cannot be read, for the reason in unread. It only reads from them. config is as for [ObserveState],
// and needs no OpenState.
func ObserveWithoutState(ctx context.Context, config Config, checkout Checkout, revision *gitsource.Revision, cluster string, unread error) (status.ClusterStatus, error) {
	config.OpenState = func(string, *secretbundle.Bundle) (gate.StateStore, error) { return nil, nil } // Nothing below uses the state.
	agent, err := newObserver(config, checkout, revision, cluster)
	if err != nil {
		return status.ClusterStatus{}, err
	}
	w := newWorker(agent, cluster)
	defer w.close()
	empty := &clusterstate.State{Machines: map[string]*clusterstate.MachineState{}}
	desired, err := w.readOnly(revision, empty)
	if err != nil {
		return status.ClusterStatus{}, err
	}
	in := core.Input{Cluster: desired, State: empty, Timing: agent.timing, Now: agent.clock.Now(), Seen: map[string]core.Seen{}}
	for name, o := range Observe(nodeproxy.Select(ctx, cluster), w.secrets.nodes(), core.Targets(in.Cluster, empty), agent.timing) {
		in.Seen[name] = core.Seen{Observation: o}
	}
	if err := ctx.Err(); err != nil {
		return status.ClusterStatus{}, err
	}
	return status.WithoutState(&in, unread.Error(), agent.scrubber.Text), nil
}
