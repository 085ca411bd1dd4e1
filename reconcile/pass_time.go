package reconcile

import (
	"context"
	"sync"
	"time"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/talos"
)

// timeServerTimeout outlasts Talos's own timeouts for a name lookup and a query.
const timeServerTimeout = 20 * time.Second

// observeTimeServers checks the machines that are trying other time or DNS servers.
func (w *worker) observeTimeServers(ctx context.Context, in *core.Input, outside *core.Outside) {
	var names []string
	for name := range in.Seen {
		if outside != nil && core.MustKeep(in, name, core.PathTime) {
			names = append(names, name)
		}
	}
	w.checkTimeServers(ctx, in, outside, names)
}

// checkTimeServers adds to the outside view whether the named machines get the time from a server.
func (w *worker) checkTimeServers(ctx context.Context, in *core.Input, outside *core.Outside, names []string) {
	paths := make([]core.Path, len(names))
	var group sync.WaitGroup
	for n, name := range names {
		group.Go(func() { paths[n] = w.reachTimeServer(ctx, in, name) })
	}
	group.Wait()
	for n, name := range names {
		if outside.TimeServers == nil {
			outside.TimeServers = map[string]core.Path{}
		}
		outside.TimeServers[name] = paths[n]
	}
}

func (w *worker) reachTimeServer(ctx context.Context, in *core.Input, name string) core.Path {
	seen, responds := in.Observed(name)
	if !responds || seen.Active == nil {
		return core.Path{}
	}
	// A boot does not depend on a plain query with these settings.
	if c := seen.Active.NetworkTimeSyncConfig(); c != nil && (c.Disabled() || c.BootTimeout() > 0 || c.UseNTS()) {
		return core.Path{Works: talos.Yes}
	}
	ctx, cancel := context.WithTimeout(ctx, timeServerTimeout)
	defer cancel()
	problem, err := w.nodes.CheckTimeServers(ctx, talos.Target{Name: name, Endpoint: in.CurrentEndpoint(name)})
	switch {
	case err != nil:
		return core.Path{}
	case problem != "":
		return core.Path{Works: talos.No, Problem: w.agent.scrubber.Text(problem)}
	}
	return core.Path{Works: talos.Yes}
}

func (n talosNodes) CheckTimeServers(ctx context.Context, target talos.Target) (string, error) {
	session, err := n.client.Dial(ctx, target, talos.RoleReader)
	if err != nil {
		return "", err
	}
	defer session.Close()
	return session.CheckTimeServers(ctx)
}
