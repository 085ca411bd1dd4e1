package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/objectstore"
)

// readOrObserve reads the status or, if the store does not respond, observes the machines instead.
func (a *app) readOrObserve(ctx context.Context, source *statusSource) (*status.Status, error) {
	status, unread := source.read(ctx, a.clock.Now)
	if !errors.Is(unread, objectstore.ErrUnavailable) || ctx.Err() != nil {
		return status, unread
	}
	status, err := a.observeWithoutState(ctx, source, unread)
	if err != nil {
		return nil, failure.New(unread, "cannot observe the machines instead: "+diag.Of(err).Cause())
	}
	return status, nil
}

// observeWithoutState takes the clusters from HEAD of the checkout, because only the state names the applied commit.
func (a *app) observeWithoutState(ctx context.Context, source *statusSource, unread error) (*status.Status, error) {
	f := source.flags
	clusters := source.clusters
	scrubber := scrub.New()
	config, err := a.observerConfig(&f.state, scrubber)
	if err != nil {
		return nil, err
	}
	checkout, err := source.open()
	if err != nil {
		return nil, fmt.Errorf("%w; set --fleet to one", err)
	}
	head, err := checkout.Revision("HEAD")
	if err != nil {
		return nil, err
	}
	if len(clusters) == 0 {
		clusters = a.declaredClusters(f.fleet)
	}
	if len(clusters) == 0 {
		return nil, fmt.Errorf("%s contains no valid TalosCluster; set --fleet to a checkout, or run 'ichor validate' to find errors", f.fleet)
	}
	status := &status.Status{}
	for _, name := range clusters {
		one, err := reconcile.ObserveWithoutState(ctx, config, checkout, head, name, unread)
		if err != nil {
			return nil, scrubber.Error(err)
		}
		status.Clusters = append(status.Clusters, one)
	}
	return status, nil
}

func (a *app) declaredClusters(dir string) (names []string) {
	fleet, _ := loadTree(dir, a.paths...) // A file that does not decode hides no other cluster.
	for _, c := range fleet.Clusters {
		names = append(names, c.Metadata.Name)
	}
	return names
}

// truthText formats a fact that may not be known.
func truthText(fact, unknown bool) string {
	if unknown {
		return "unknown"
	}
	return strconv.FormatBool(fact)
}

// lacksState reports whether a status was made without the state.
func lacksState(c status.ClusterStatus) bool { return len(c.Unknown) > 0 }
