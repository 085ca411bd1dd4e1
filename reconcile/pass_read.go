package reconcile

import (
	"cmp"
	"context"
	"errors"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
)

// passStart is what a pass starts from.
type passStart struct {
	// head is the newest revision that the cluster may move to, and gitProblem why it may be outdated.
	head       *gitsource.Revision
	gitProblem string
	state      *clusterstate.State
}

// read opens the cluster's secrets, and reads its state as the writer.
func (w *worker) read(ctx context.Context, cached bool) (passStart, error) {
	head, gitProblem := w.revision.head()
	if head == nil {
		return passStart{}, trouble("GitUnavailable", "no revision of the repository is available yet: %s", cmp.Or(gitProblem, "it is being fetched"))
	}
	if err := w.revision.openSecrets(ctx, head); err != nil {
		return passStart{}, err
	}
	state, err := w.readState(ctx, cached)
	return passStart{head: head, gitProblem: gitProblem, state: state}, err
}

// readState returns the stored or the cached state, and selects the CAs that it names.
func (w *worker) readState(ctx context.Context, cached bool) (*clusterstate.State, error) {
	if err := w.becomeWriter(ctx); err != nil {
		return nil, err
	}
	state, err := w.writer.readOwn(ctx, cached)
	if err != nil {
		return nil, err
	}
	if err := w.secrets.checkOwnerOf(state); err != nil {
		return nil, err
	}
	changed, err := w.secrets.use(state)
	if err != nil {
		w.revision.forget()
		return nil, err
	}
	if changed {
		w.machines.forgetComparer()
	}
	return state, nil
}

// becomeWriter takes over the state, once for each time that the agent takes the lease.
func (w *worker) becomeWriter(ctx context.Context) error {
	token, err := w.writer.checkLease(ctx)
	if err != nil || w.writer.owns() {
		return err
	}
	err = w.writer.acquire(ctx, token, w.revision.whyProvisional())
	if err == nil {
		w.restores.drop()
		return nil
	}
	if _, explained := errors.AsType[*problem](err); explained {
		return err
	}
	if errors.Is(err, statefile.ErrOtherBundle) {
		w.secrets.close()
		w.revision.forget()
	}
	return stateTrouble(w.name, err)
}

// readOnly prepares a worker that only observes, at a revision and with the CAs that a state names.
func (w *worker) readOnly(revision *gitsource.Revision, state *clusterstate.State) (core.Cluster, error) {
	contents := w.agent.history.Load(revision)
	w.revision.assume(contents)
	if err := w.secrets.open(contents); err != nil {
		return core.Cluster{}, err
	}
	_, err := w.secrets.use(state)
	return contents.Cluster(w.name), err
}

// validate selects the newest valid commit. It returns the cluster there, and the next state with that revision.
func (w *worker) validate(ctx context.Context, from passStart, latest *clusterstate.State) (core.Cluster, *clusterstate.State, error) {
	if err := w.revision.choose(ctx, from.state, latest, from.head, from.gitProblem); err != nil {
		return core.Cluster{}, nil, err
	}
	if err := w.secrets.checkSelected(w.revision.contents()); err != nil {
		w.revision.forget()
		return core.Cluster{}, nil, err
	}
	return w.revision.desired(ctx, from.state, from.head, from.gitProblem)
}
