package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"ichor.maesh.dev/cmd/ichor/internal/access"
	"ichor.maesh.dev/cmd/ichor/internal/submit"
	"ichor.maesh.dev/cmd/ichor/internal/watched"
	"ichor.maesh.dev/cmd/ichor/internal/worktree"
	"ichor.maesh.dev/reconcile/runop"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// routeRequest is what the user has said about an operation's delivery.
type routeRequest struct {
	runop.Request
	workspace   submit.WorkspaceOptions
	destination submit.Destination
	branch      string
}

// route chooses where an operation goes. It is committed in the checkout if that, and not a remote,
// is what the cluster follows. store may be nil.
func (a *app) route(ctx context.Context, store statefile.Store, r routeRequest) (submit.Route, error) {
	route, tree := submit.Route{Destination: r.destination}, worktree.Tree{Dir: r.workspace.Repo}
	var beat statefile.Heartbeat
	if store != nil {
		var err error
		if beat, err = access.ReadHeartbeat(ctx, store, r.Cluster); err == nil { // Reading the state reports an error.
			route.NoAgent = hasNoAgent(store, beat)
			route.Running = route.NoAgent && beat.Running(a.clock.Now())
		}
	}
	if r.branch+r.workspace.Remote != "" || strings.Contains(r.workspace.Repo, "://") {
		return route, nil
	}
	followed := cmp.Or(beat.Branch, &statefile.Branch{})
	onThisHost := store != nil && access.StoreHost(store) == ""
	applies := beat.Runner == statefile.RunnerApply
	route.Alone = onThisHost && applies
	route.Local = tree.IsLocal(ctx) || onThisHost && (applies || watched.AgentWatches(a.getenv, tree.Dir)) ||
		applies && len(followed.Commits) > 0 && tree.Unpushed(ctx, followed.Commits[0].Hash)
	switch {
	case r.destination != submit.Git:
	case route.Running && (r.Kind == schema.OperationPause || r.Kind == schema.OperationCancel):
		route.Destination = submit.Inbox // A run reads Git only when it starts.
	case route.Local:
		route.Destination = submit.Local
		if current := tree.Branch(ctx); beat.Runner == statefile.RunnerAgent && followed.Name != "" && current != followed.Name {
			return route, answerNo(fmt.Errorf("the agent watches branch %s, which is not checked out", followed.Name),
				"run 'git switch "+quoted(followed.Name)+"', or pass --via-state")
		}
	}
	return route, nil
}
