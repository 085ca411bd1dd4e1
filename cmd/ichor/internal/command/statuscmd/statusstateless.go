package statuscmd

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/objectstore"
)

// readOrObserve reads the status or, if the store does not respond, observes the machines instead.
func readOrObserve(ctx context.Context, a *cli.App, source *statusSource) (*status.Status, error) {
	status, unread := source.read(ctx, a.Clock.Now)
	if !errors.Is(unread, objectstore.ErrUnavailable) || ctx.Err() != nil {
		return status, unread
	}
	status, err := observeWithoutState(ctx, a, source, unread)
	if err != nil {
		return nil, failure.New(unread, "cannot observe the machines instead: "+display.Cause(diag.Of(err)))
	}
	return status, nil
}

// observeWithoutState takes the clusters from HEAD of the checkout, because only the state names the applied commit.
func observeWithoutState(ctx context.Context, a *cli.App, source *statusSource, unread error) (*status.Status, error) {
	f := source.flags
	clusters := source.clusters
	scrubber := scrub.New()
	config, err := observerConfig(a, &f.State, scrubber)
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
		clusters = declaredClusters(a, f.Fleet)
	}
	if len(clusters) == 0 {
		return nil, fmt.Errorf("%s contains no valid TalosCluster; set --fleet to a checkout, or run 'ichor validate' to find errors", f.Fleet)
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

func declaredClusters(a *cli.App, dir string) []string {
	fleet, _ := cli.LoadTree(dir, a.Paths...) // A file that does not decode hides no other cluster.
	return fleet.ClusterNames()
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
