package access

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/statefile/readout"
)

// Applied reads the commits that the clusters run, so that a mistake in a newer one hides no machine.
// It does not check the state's integrity, which takes the secrets of the fleet that it returns.
type Applied struct {
	Store objectstore.Store
	// Checkout may be nil.
	Checkout *gitsource.Checkout
	Paths    []string
	// Newest is the fleet that the user would otherwise get.
	Newest *schema.Fleet
}

// Load returns the fleet at a cluster's applied commit, with the newest operations, and the state.
// The fleet is nil if no commit has been applied.
func (a Applied) Load(ctx context.Context, cluster string) (*schema.Fleet, *clusterstate.State, error) {
	state, err := LoadState(ctx, a.Store, cluster, nil)
	if errors.Is(err, objectstore.ErrNotFound) || err == nil && state.Revision.Applied == "" {
		return nil, nil, nil
	}
	if err != nil {
		return nil, nil, fmt.Errorf("cannot read the applied commit of %s: %w", cluster, err)
	}
	if a.Checkout == nil {
		return nil, nil, fmt.Errorf("cannot read the applied commit of %s without a Git checkout", cluster)
	}
	revision, err := a.Checkout.Revision(state.Revision.Applied)
	if err != nil {
		return nil, nil, fmt.Errorf("the checkout lacks the applied commit %.12s of %s", state.Revision.Applied, cluster)
	}
	fleet := LoadEarlier(revision, a.Newest, a.Paths)
	fleet.Operations = a.Newest.Operations
	return fleet, state, nil
}

// Reveal returns the applied fleet and its commit if they have a machine that Newest lacks, and
// otherwise nil. An empty name of the cluster or the machine matches any.
func (a Applied) Reveal(ctx context.Context, cluster, machine string) (*schema.Fleet, string, error) {
	clusters := []string{cluster}
	if cluster == "" {
		var err error
		if clusters, err = statefile.Clusters(ctx, a.Store); err != nil {
			return nil, "", fmt.Errorf("cannot read the applied commits: %w", err)
		}
	}
	var failed error
	for _, name := range clusters {
		fleet, state, err := a.Load(ctx, name)
		if fleet == nil || readout.Of(state.Ready).Reason == "NoCluster" {
			failed = errors.Join(failed, err)
			continue
		}
		hidden := func(m *schema.TalosMachine) bool {
			return (machine == "" || m.Metadata.Name == machine) && !Declares(a.Newest, name, m.Metadata.Name)
		}
		if slices.ContainsFunc(fleet.MachinesOf(name), hidden) {
			return fleet, state.Revision.Applied, nil
		}
	}
	return nil, "", failed
}

// Declares reports whether a fleet has a machine and its cluster, whose name may be empty.
func Declares(fleet *schema.Fleet, cluster, machine string) bool {
	return slices.ContainsFunc(fleet.Machines, func(m *schema.TalosMachine) bool {
		of := m.Spec.ClusterRef.Name
		inCluster := cluster == "" || of == cluster
		return m.Metadata.Name == machine && inCluster && fleet.Cluster(of) != nil
	})
}

// DescribeProblems names the first file of a fleet that does not decode. It must have one.
func DescribeProblems(problems []schema.Problem) string {
	return fmt.Sprintf("the fleet has %s; the first is in %s: %s", plural.Of(len(problems), "error", "errors"), problems[0].File, problems[0].Message)
}
