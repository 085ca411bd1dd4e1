package reconcile

import (
	"context"
	"sync"
	"time"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/gate"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

const (
	// endpointTimeout bounds a probe of the cluster endpoint.
	endpointTimeout = 5 * time.Second
	// An endpoint that has never answered, and took longer than slowFailure to fail, is probed
	// only once per unroutedRetry: without a route, every pass would wait for it.
	slowFailure, unroutedRetry = time.Second, time.Minute
)

// endpointProbe checks one value of spec.endpoint.
type endpointProbe struct {
	url    string
	bundle *talos.Bundle
	api    gate.KubernetesAPI

	problem string
	// answered is set once the endpoint has answered this process.
	answered bool
	// expected is set if it has answered, or has replaced an endpoint that worked.
	expected bool
	// failing is when the current failure began, and probed when the last probe ended.
	failing, probed statefile.Instant
	slow            bool
}

// observeOutside reads the Nodes and probes the endpoint. It returns nil before the bootstrap, and
// for an agent without a Kubernetes client.
func (w *worker) observeOutside(ctx context.Context, desired Cluster, in *core.Input) *core.Outside {
	if w.agent.config.OpenKubernetes == nil || in.State.Bootstrap == nil {
		return nil
	}
	// Servers that are known to be down or blocked are not asked, so that they delay no correction.
	direct, blocked := false, false
	for _, seen := range in.Seen {
		direct, blocked = direct || seen.APIServer.Ready == talos.Yes, blocked || seen.APIServer.Blocked
	}
	nodes := &KubernetesView{Problem: "no API server is ready"}
	if !direct && !blocked {
		return &core.Outside{Nodes: nodes, EndpointProblem: nodes.Problem, EndpointAnswered: w.kube.endpoint.answered}
	}
	began := w.agent.clocks.Now()
	var probe sync.WaitGroup
	probe.Go(func() { w.probeEndpoint(ctx, desired.Object.Spec.Endpoint) })
	if direct {
		nodes = w.lookAtKubernetes(ctx, desired, in)
		in.Kubernetes = nodes
	}
	probe.Wait()
	e := &w.kube.endpoint
	api := w.kube.api
	if !direct && e.problem == "" {
		api = e.api
		nodes = w.readNodes(ctx, api, in)
	}
	now := w.agent.clocks.Now()
	outside := &core.Outside{
		Nodes: nodes, Renewed: w.kube.leases.Update(nodes, began, now), EndpointProblem: e.problem, EndpointAnswered: e.answered,
		EndpointDown: e.problem != "" && e.expected && now.Passed(e.failing) >= w.agent.timing.Quiet,
	}
	if nodes.Problem == "" {
		outside.Storage = w.observeStorage(ctx, api)
	}
	return outside
}

// probeEndpoint makes a read through the endpoint that only a working API server can answer.
func (w *worker) probeEndpoint(ctx context.Context, url string) {
	e, began := &w.kube.endpoint, w.agent.clocks.Now()
	if e.url != url {
		// A commit that replaces a working endpoint with a silent one must not pass as a missing route.
		wasWorking := e.answered && e.problem == ""
		*e = endpointProbe{url: url, expected: wasWorking}
	}
	if !e.answered && e.slow && began.Passed(e.probed) < unroutedRetry {
		return
	}
	var err error
	if e.api == nil || e.bundle != w.bundle {
		e.api, err = w.openKubernetes(ctx, []string{url})
		e.bundle = w.bundle
	}
	if err == nil {
		ctx, cancel := context.WithTimeout(ctx, endpointTimeout)
		defer cancel()
		_, err = e.api.Revision(ctx)
	}
	e.probed = w.agent.clocks.Now()
	if err == nil {
		e.problem, e.answered = "", true
		e.expected = true
		return
	}
	if e.problem == "" {
		e.failing = began
	}
	e.problem, e.slow = w.agent.scrubber.Text(err.Error()), e.probed.Passed(began) > slowFailure
}
