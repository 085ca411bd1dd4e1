package reconcile

import (
	"context"
	"errors"
	"fmt"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/network/nodeproxy"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/decide"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/report/redact"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/reconcile/revisions"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// withCommits returns a source that also finds the commits that at returns, such as those that an
// amendment or a squash has removed from the branch.
func withCommits(source Source, at func(commit string) (*gitsource.Revision, error)) Source {
	return extraCommits{source, at}
}

type extraCommits struct {
	Source // It is nil for an observation, which only reads single commits.
	at     func(string) (*gitsource.Revision, error)
}

func (s extraCommits) At(commit string) (*gitsource.Revision, error) {
	if s.Source != nil {
		if revision, err := s.Source.At(commit); err == nil {
			return revision, nil
		}
	}
	return s.at(commit)
}

// Checkout is where an observation reads commits.
type Checkout interface {
	Revision(commit string) (*gitsource.Revision, error)
	// FleetAt returns a fleet with the documents of a cluster, and of the one that it waits for.
	FleetAt(revision *gitsource.Revision, cluster string) (*schema.Fleet, []schema.Problem)
}

// ObserveState returns a stored state with what the machines show now, compared with its applied commit.
// The work in the state stays as it is. It stores nothing and makes no call that changes a machine.
// config needs no Source, Paths, Validator, Leases or Backups.
func ObserveState(ctx context.Context, config Config, checkout Checkout, stored *clusterstate.State) (*clusterstate.State, *clusterstate.Details, error) {
	if stored.Revision.Applied == "" {
		return nil, nil, errors.New("no commit has been applied yet")
	}
	revision, err := checkout.Revision(stored.Revision.Applied)
	if err != nil {
		return nil, nil, fmt.Errorf("the checkout lacks the applied commit %.12s", stored.Revision.Applied)
	}
	agent, err := newObserver(config, checkout, revision, stored.Cluster.Name)
	if err != nil {
		return nil, nil, err
	}
	if !mayFinishChange(stored) {
		agent.timing.Quiet = 0 // One observation cannot watch a quiet period. It must not finish a change for that.
	}
	w := newWorker(agent, stored.Cluster.Name)
	defer w.close()
	ctx = nodeproxy.Select(ctx, w.name)
	desired, err := w.readOnly(revision, stored)
	if err != nil {
		return nil, nil, err
	}
	next := core.CloneState(stored)
	steps.SetAside(next, desired)
	in, err := w.observe(ctx, desired, stored, next, nil)
	if err != nil {
		return nil, nil, agent.scrubber.Error(err)
	}
	plan, err := w.decide(ctx, stored, &in)
	if err != nil {
		return nil, nil, agent.scrubber.Error(err)
	}
	observed := decide.Report(in, plan)
	ops.ReportReturn(&in, observed)
	status.DropEndedStalls(observed, plan.Waits)
	redact.Messages(observed, agent.scrubber)
	details := status.DetailsOf(&in, plan.Waits)
	details.Workloads = status.FailingWorkloads(&in, observed.Trial, w.scrubber.Text)
	return observed, details, nil
}

// newObserver returns an agent that can read a cluster from a revision of a checkout.
func newObserver(config Config, checkout Checkout, revision *gitsource.Revision, cluster string) (*Agent, error) {
	decode := func(r *gitsource.Revision) (*schema.Fleet, []schema.Problem) { return checkout.FleetAt(r, cluster) }
	if fleet, _ := decode(revision); fleet.Cluster(cluster) == nil && fleet.Incomplete {
		return nil, fmt.Errorf("cannot read all of commit %.12s: %w", revision.Commit, ErrIncompleteFleet)
	}
	config.Source = withCommits(nil, checkout.Revision)
	agent := New(config)
	agent.history = revisions.New(revisions.Config{Source: config.Source, Identities: config.Identities, Decode: decode})
	return agent, nil
}

// ErrIncompleteFleet explains a fleet whose Incomplete is set.
var ErrIncompleteFleet = errors.New("it has too much YAML, or a directory that cannot be read; " +
	"'ichor validate' has the details, and 'ichor config set path DIR' limits the search to the fleet's directory")

// mayFinishChange reports whether a machine's health could complete its change. A rollback has ended that change.
func mayFinishChange(s *clusterstate.State) bool {
	open := core.FindRollout(s, func(r *clusterstate.RolloutState) bool {
		rolledBack := r.Stopped != diag.None && r.Phase == clusterstate.PhaseAgain
		return !rolledBack
	})
	return open != nil || len(core.Upgrades(s)) > 0
}
