package reconcile

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos/secretbundle"
)

// pathProbes tests the paths that clients and machines depend on, and keeps the last results.
type pathProbes struct {
	*scope
	secrets *secretsBundle
	kube    *kubeClient

	cacheDir string

	endpoints map[string]*endpointProbe
	kubelets  map[string]kubeletCheck
	leases    nodeLeases
	storage   storageSurvey
	// baselines has the last probes before a change, and proofs those after it.
	baselines, proofs map[core.Probe]proof
}

const (
	// endpointTimeout bounds a probe of the cluster endpoint.
	endpointTimeout = 5 * time.Second
	// An endpoint that has never answered, and took longer than slowFailure to fail, is probed
	// only once per unroutedRetry: without a route, every pass would wait for it.
	slowFailure, unroutedRetry = time.Second, time.Minute
)

// endpointProbe checks one cluster endpoint.
type endpointProbe struct {
	bundle *secretbundle.Bundle
	api    gate.KubernetesAPI

	problem string
	// answered is set once the endpoint has answered this process, and answeredEarlier if it has answered another one here.
	answered, answeredEarlier bool
	// failing is when the current failure began, and probed when the last probe ended.
	failing, probed statefile.Instant
	slow            bool
}

// isDown reports whether an endpoint has stopped answering. If that was before this process started, there is no
// quiet period to watch.
func (e *endpointProbe) isDown(now statefile.Instant, quiet time.Duration) bool {
	if e.problem == "" {
		return false
	}
	if !e.answered {
		return e.answeredEarlier
	}
	return now.Passed(e.failing) >= quiet
}

// observeOutside reads the Nodes and probes the paths of clients. It returns nil before the bootstrap,
// and for an agent without a Kubernetes client.
func (pp *pathProbes) observeOutside(ctx context.Context, desired core.Cluster, in *core.Input) *core.Outside {
	if !pp.kube.available() || in.State.Bootstrap == nil {
		return nil
	}
	pp.followEndpoints(in)
	e := pp.endpoints[in.Cluster.Endpoint()]
	// Servers that are known to be down or blocked are not asked, so that they delay no correction.
	direct, blocked := false, false
	for _, seen := range in.Seen {
		direct, blocked = direct || seen.APIServer.Ready == fact.Yes, blocked || seen.APIServer.Blocked
	}
	nodes := &core.KubernetesView{Problem: "no API server is ready"}
	if !direct && !blocked {
		return &core.Outside{Nodes: nodes, EndpointProblem: nodes.Problem, EndpointAnswered: e.answered || e.answeredEarlier}
	}
	began := pp.clocks.Now()
	var probes sync.WaitGroup
	for url, endpoint := range pp.endpoints {
		probes.Go(func() { pp.probeEndpoint(ctx, in.Cluster.Object.Spec.ID, url, endpoint) })
	}
	if direct {
		nodes = pp.kube.look(ctx, desired, in)
		in.Kubernetes = nodes
	}
	probes.Wait()
	api := pp.kube.lastClient()
	if !direct && e.problem == "" {
		api = e.api
		nodes = pp.kube.readNodes(ctx, api, in)
	}
	now := pp.clocks.Now()
	outside := &core.Outside{
		Nodes: nodes, Renewed: pp.leases.Update(nodes, began, now), EndpointProblem: e.problem, EndpointAnswered: e.answered || e.answeredEarlier,
		EndpointDown: e.isDown(now, pp.timing.Quiet),
		Endpoints:    map[string]fact.Fact{},
	}
	for url, endpoint := range pp.endpoints {
		switch {
		case endpoint.problem == "":
			outside.Endpoints[url] = fact.Yes
		case direct && nodes.Problem != "":
			outside.Endpoints[url] = fact.Unknown // Kubernetes fails by every route, so this says nothing about one of them.
		default:
			outside.Endpoints[url] = fact.No
		}
	}
	if nodes.Problem == "" {
		outside.Storage = pp.observeStorage(ctx, api)
		pp.observeKubelets(ctx, in, outside)
	}
	return outside
}

// followEndpoints keeps a probe for the cluster endpoint, and for each other endpoint that a machine still uses.
func (pp *pathProbes) followEndpoints(in *core.Input) {
	probes := map[string]*endpointProbe{}
	keep := func(url string) {
		probes[url] = cmp.Or(probes[url], pp.endpoints[url])
		if probes[url] == nil {
			probes[url] = &endpointProbe{answeredEarlier: pp.memory().hasAnswered(in.Cluster.Object.Spec.ID, url)}
		}
	}
	keep(in.Cluster.Endpoint())
	for _, seen := range in.Seen {
		if seen.Config.Wanted != "" {
			keep(core.ActiveEndpoint(in, seen))
		}
	}
	pp.endpoints = probes
}

func (pp *pathProbes) memory() endpointMemory { return endpointMemory{pp.cacheDir} }

// probeEndpoint makes a read through the endpoint that only a working API server can answer.
func (pp *pathProbes) probeEndpoint(ctx context.Context, clusterID, url string, e *endpointProbe) {
	began := pp.clocks.Now()
	if !e.answered && !e.answeredEarlier && e.slow && began.Passed(e.probed) < unroutedRetry {
		return
	}
	var err error
	if e.api == nil || e.bundle != pp.secrets.bundle() {
		e.api, err = pp.kube.open(ctx, []string{url})
		e.bundle = pp.secrets.bundle()
	}
	if err == nil {
		ctx, cancel := context.WithTimeout(ctx, endpointTimeout)
		defer cancel()
		_, err = e.api.Revision(ctx)
	}
	e.probed = pp.clocks.Now()
	// During a move, only the changed API servers have the new name in their certificates.
	if err == nil || errors.Is(err, kube.ErrOtherName) {
		if !e.answered {
			if err := pp.memory().noteAnswer(clusterID, url); err != nil {
				pp.log.Warn("cannot record that the cluster endpoint answers", "error", err)
			}
		}
		e.problem, e.answered = "", true
		return
	}
	if e.problem == "" {
		e.failing = began
	}
	e.problem, e.slow = pp.scrubber.Text(err.Error()), e.probed.Passed(began) > slowFailure
}
