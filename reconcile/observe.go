package reconcile

import (
	"context"
	"errors"
	"fmt"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/network/nodeproxy"
	"ichor.maesh.dev/reconcile/internal/engine/core"
	"ichor.maesh.dev/reconcile/internal/engine/decide"
	"ichor.maesh.dev/reconcile/internal/engine/ops"
	"ichor.maesh.dev/reconcile/internal/engine/steps"
	"ichor.maesh.dev/reconcile/internal/report/status"
	"ichor.maesh.dev/statefile"
)

// WithCommits returns a source that also finds the commits that at returns, such as those that an
// amendment or a squash has removed from the branch.
func WithCommits(source Source, at func(commit string) (*gitsource.Revision, error)) Source {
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

// ObserveState returns a stored state with what the machines show now, compared with its applied commit.
// The work in the state stays as it is. It stores nothing and makes no call that changes a machine.
// at reads commits, so config needs no Source, Validator, Leases or Backups.
func ObserveState(ctx context.Context, config Config, at func(commit string) (*gitsource.Revision, error),
	stored *statefile.State) (*statefile.State, *statefile.Details, error) {
	config.Source = WithCommits(nil, at)
	if stored.Revision.Applied == "" {
		return nil, nil, errors.New("no commit has been applied yet")
	}
	revision, err := at(stored.Revision.Applied)
	if err != nil {
		return nil, nil, fmt.Errorf("the checkout lacks the applied commit %.12s", stored.Revision.Applied)
	}
	agent, err := newObserver(config, revision, stored.Cluster.Name)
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
	redactMessages(observed, agent.scrubber)
	details := status.DetailsOf(&in, plan.Waits)
	details.Workloads = status.FailingWorkloads(&in, observed.Trial, w.agent.scrubber.Text)
	return observed, details, nil
}

// newObserver returns an agent that can read a cluster from a revision. It searches the whole
// repository if config.Paths lack the cluster, because another fleet may share the state.
func newObserver(config Config, revision *gitsource.Revision, cluster string) (*Agent, error) {
	agent := New(config)
	contents := agent.history.Load(revision)
	switch {
	case contents.Fleet.Cluster(cluster) != nil:
	case len(config.Paths) > 0:
		config.Paths = nil
		return newObserver(config, revision, cluster)
	case contents.Fleet.Incomplete:
		return nil, fmt.Errorf("cannot read all of commit %.12s: %w", revision.Commit, ErrIncompleteFleet)
	}
	return agent, nil
}

// ErrIncompleteFleet explains a fleet whose Incomplete is set.
var ErrIncompleteFleet = errors.New("it has too much YAML, or a directory that cannot be read; " +
	"'ichor validate' has the details, and 'ichor config set path DIR' limits the search to the fleet's directory")

// mayFinishChange reports whether a machine's health could complete its change. A rollback has ended that change.
func mayFinishChange(s *statefile.State) bool {
	open := core.FindRollout(s, func(r *statefile.RolloutState) bool {
		rolledBack := r.Stopped != "" && r.Phase == core.PhaseAgain
		return !rolledBack
	})
	return open != nil || len(core.Upgrades(s)) > 0
}
