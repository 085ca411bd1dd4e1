package submit

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"k8s.io/utils/clock"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/watched"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/worktree"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/runop"
	"ichor.maesh.dev/reconcile/setup"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
)

// RouteRequest is what the user has said about an operation's delivery.
type RouteRequest struct {
	runop.Request
	Workspace   WorkspaceOptions
	Destination Destination
	Branch      string
}

// ChooseRoute chooses where an operation goes. It is committed in the checkout if that, and not a remote,
// is what the cluster follows. store may be nil.
func ChooseRoute(ctx context.Context, clock clock.PassiveClock, getenv func(string) string, store objectstore.Store, r RouteRequest) (Route, error) {
	route, tree := Route{Destination: r.Destination}, worktree.Tree{Dir: r.Workspace.Repo}
	var beat statefile.Heartbeat
	if store != nil {
		var err error
		if beat, err = access.ReadHeartbeat(ctx, store, r.Cluster); err == nil { // Reading the state reports an error.
			route.NoAgent = hasNoAgent(store, beat)
			route.Running = route.NoAgent && beat.Running(clock.Now())
			route.AgentDown = !route.NoAgent && !beat.Running(clock.Now())
		}
	}
	if r.Branch+r.Workspace.Remote != "" || strings.Contains(r.Workspace.Repo, "://") {
		return route, nil
	}
	followed := cmp.Or(beat.Branch, &clusterstate.Branch{})
	onThisHost := store != nil && setup.StoreHost(store) == ""
	applies := beat.Runner == statefile.RunnerApply
	route.Alone = onThisHost && applies
	route.Local = tree.IsLocal(ctx) || onThisHost && (applies || watched.AgentWatches(getenv, tree.Dir)) ||
		applies && len(followed.Commits) > 0 && tree.Unpushed(ctx, followed.Commits[0].Hash)
	switch {
	case r.Destination != Git:
	case route.Running && (r.Kind == schema.OperationPause || r.Kind == schema.OperationCancel):
		route.Destination = Inbox // A run reads Git only when it starts.
	case route.Local:
		route.Destination = Local
		if current := tree.Branch(ctx); beat.Runner == statefile.RunnerAgent && followed.Name != "" && current != followed.Name {
			return route, failure.Refuse(fmt.Errorf("the agent watches branch %s, which is not checked out", followed.Name),
				"run 'git switch "+remedy.Quote(followed.Name)+"', or pass --via-state")
		}
	}
	return route, nil
}

// hasNoAgent reports whether 'ichor apply' manages a state. A directory that was never used counts,
// because an agent for it would have to run on this host.
func hasNoAgent(store objectstore.Store, beat statefile.Heartbeat) bool {
	return beat.Runner == statefile.RunnerApply || beat.RenewedAt.IsZero() && setup.StoreHost(store) == ""
}
