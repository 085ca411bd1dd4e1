package submit

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/runop"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/validate"
)

// findTarget returns the request's target. If the sources ask for it and the operation needs no
// later commit, it first switches the workspace to the cluster's applied commit, and reports that.
func findTarget(ctx context.Context, sources Sources, request runop.Request) (target *runop.Target, atApplied bool, err error) {
	w := sources.Workspace
	newest, err := runop.Find(w.Fleet, w.revision.Commit, request)
	if usage, is := errors.AsType[*runop.UsageError](err); is && usage.Ambiguous {
		return nil, false, err // An earlier commit may have only one of the matches.
	}
	// An agent stays on the applied commit too, if a later one has a mistake.
	broken := slices.ContainsFunc(w.problems, func(p schema.Problem) bool { return p.Kind != schema.KindOperation })
	useApplied := sources.PreferApplied || broken || err != nil
	if !useApplied || sources.State == nil || w.checkout == nil {
		return newest, false, err
	}
	store, storeErr := sources.State(ctx)
	if storeErr != nil {
		return newest, false, err // Reading the state reports it.
	}
	var clusters []string
	if newest != nil {
		clusters = []string{newest.Cluster.Name()}
	} else {
		// A later commit may have broken or deleted the target. If the list fails too, err says that.
		clusters, _ = statefile.Clusters(ctx, store)
	}
	for _, name := range clusters {
		fleet, state, _ := w.applied(store).Load(ctx, name) // Without it, the newest commit decides.
		if fleet == nil {
			continue
		}
		commit := state.Revision.Applied
		applied, findErr := runop.Find(fleet, commit, request)
		if findErr != nil || applied.Cluster.Name() != name {
			continue
		}
		progress := rollout{state: state, succeeded: hasSucceeded(ctx, store, state)}
		if newest != nil && needsNewest(request, progress, declaration{fleet, applied}, declaration{w.Fleet, newest}) {
			break
		}
		w.ReadAt = fmt.Sprintf("the applied commit %.12s", commit)
		if !reconcile.SameDeclaration(fleet, w.Fleet, name) {
			w.leavesChanges = true
			w.ReadAt += ", without the later changes to " + name
		}
		w.Fleet = fleet
		return applied, true, nil
	}
	return newest, false, err
}

func (w *Workspace) applied(store objectstore.Store) access.Applied {
	return access.Applied{Store: store, Checkout: w.checkout, Paths: w.roots, Newest: w.newest}
}

// Reveal switches the workspace to a cluster's applied commit if the newest one lacks a machine of
// it. An empty name matches any machine. If the newest has errors and the applied one cannot be read,
// it adds a warning.
func (w *Workspace) Reveal(ctx context.Context, store objectstore.Store, cluster, machine string) {
	if access.Declares(w.newest, cluster, machine) {
		return
	}
	fleet, commit, err := w.applied(store).Reveal(ctx, cluster, machine)
	if err != nil && len(w.problems) > 0 {
		w.Warnings = append(w.Warnings, err.Error())
	}
	if fleet != nil {
		w.Fleet = fleet
		w.ReadAt = fmt.Sprintf("the applied commit %.12s", commit)
		w.Warnings = append(w.Warnings, "using "+w.ReadAt+", because the newest one lacks a machine of "+cluster)
	}
}

// ExplainMissing makes the broken file, if there is one, the hint of a failed lookup.
func (w *Workspace) ExplainMissing(err error) error {
	if len(w.problems) == 0 {
		return err
	}
	return failure.New(err, access.DescribeProblems(w.problems))
}

// declaration is an operation's target at one commit.
type declaration struct {
	fleet *schema.Fleet
	*runop.Target
}

// needsNewest reports whether an operation would bring about, or act against, what a later commit declares.
func needsNewest(request runop.Request, progress rollout, applied, newest declaration) bool {
	switch request.Kind {
	case schema.OperationEtcdBackup, schema.OperationPause, schema.OperationCancel:
		return false
	case schema.OperationAdopt, schema.OperationAdoptCluster, schema.OperationBootstrap:
		return true // They release configs, which must not be outdated.
	}
	if request.Action == schema.ActionRetry {
		return true // A later commit may have reverted the config.
	}
	if Protects(newest.Cluster.Object, newest.Machine) {
		return true
	}
	if request.Action == schema.ActionRemove && allowsDelete(applied.Machine) != allowsDelete(newest.Machine) {
		return true
	}
	if request.Kind == schema.OperationCARotation {
		return !bytes.Equal(applied.nextSecrets(), newest.nextSecrets())
	}
	return deliversChange(request, progress, newest) && !reconcile.SameDeclaration(applied.fleet, newest.fleet, newest.Cluster.Name())
}

func allowsDelete(m *schema.TalosMachine) bool { return m != nil && validate.AllowsDelete(m) }

// deliversChange reports whether an operation may give its machine the config in Git.
func deliversChange(request runop.Request, progress rollout, newest declaration) bool {
	action, machine := request.Action, request.Target
	for _, op := range progress.state.Operations {
		if request.Kind == schema.OperationResume && op.Name == request.Target {
			action, machine = op.Action, op.Target
		}
	}
	if action != schema.ActionReboot && action != schema.ActionUpgrade {
		return false
	}
	if action == schema.ActionUpgrade || newest.Cluster.Object.Spec.Rollout.Reboots == schema.RebootsManual {
		return true
	}
	return !progress.reached(machine)
}

// rollout is how far the applied commit got.
type rollout struct {
	state     *clusterstate.State
	succeeded bool
}

// reached reports whether a machine is known to have all of the applied commit.
func (r rollout) reached(machine string) bool {
	m := r.state.Machines[machine]
	return r.succeeded || m != nil && readout.Of(m.Ready).Status
}

func hasSucceeded(ctx context.Context, store objectstore.Store, state *clusterstate.State) bool {
	beat, err := access.ReadHeartbeat(ctx, store, state.Cluster.Name)
	return err == nil && beat.LastSuccess != nil && beat.LastSuccess.Hash == state.Revision.Applied
}

// Protects reports whether Git keeps Ichor from changing a cluster, or its machine if that is not nil.
func Protects(cluster *schema.TalosCluster, machine *schema.TalosMachine) bool {
	paused := func(meta schema.ObjectMeta) bool {
		_, is := meta.Annotations[schema.AnnotationPaused]
		return is
	}
	if machine != nil && paused(machine.Metadata) {
		return true
	}
	return paused(cluster.Metadata) || cluster.Spec.Observes()
}

// LeavesChanges reports whether the operation runs against a commit that later ones have changed.
func (p *Proposal) LeavesChanges() bool { return p.workspace.leavesChanges }

// nextSecrets returns the encrypted bundle of a prepared rotation, or nil.
func (d declaration) nextSecrets() []byte {
	cluster := d.Cluster.Object
	_, data, _ := d.fleet.ReadRef(cluster.Source.File, cluster.Spec.NextSecrets())
	return data
}
