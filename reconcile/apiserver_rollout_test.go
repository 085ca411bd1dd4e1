package reconcile

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/testing/talossim"
	"ichor.maesh.dev/kube"
)

// apiServerProbe asks each control plane's own /readyz, independently of the agent.
type apiServerProbe struct {
	clients []*kube.Client
	// outage is set once fewer than two API servers were ready.
	outage atomic.Bool
}

// probeAPIServers waits until all API servers are ready, and then polls them until the test ends.
func probeAPIServers(t *testing.T, l *lab) *apiServerProbe {
	p := &apiServerProbe{}
	for _, node := range l.farm {
		api, err := OpenKubernetes(time.Now)(l.fleet.bundle, []string{node.Address()})
		require.NoError(t, err)
		client := api.(*kube.Client)
		l.await(func() bool { return client.Ready(t.Context()) == nil })
		p.clients = append(p.clients, client)
	}
	var polling sync.WaitGroup
	t.Cleanup(polling.Wait)
	polling.Go(func() {
		for ; t.Context().Err() == nil; time.Sleep(50 * time.Millisecond) {
			if p.ready(t.Context()) < 2 {
				p.outage.Store(true)
			}
		}
	})
	return p
}

func (p *apiServerProbe) ready(ctx context.Context) int {
	var count atomic.Int32
	var asking sync.WaitGroup
	for _, client := range p.clients {
		asking.Go(func() {
			if client.Ready(ctx) == nil {
				count.Add(1)
			}
		})
	}
	asking.Wait()
	return int(count.Load())
}

func TestRollout_KeepsTwoAPIServersReady(t *testing.T) {
	t.Parallel()
	l := newSimulatedLab(t, 3, 0)
	config := l.config("agent-1")
	require.True(t, allReady(l.run(config, allReady)))
	probe := probeAPIServers(t, l)

	const file = "clusters/prod/cluster.yaml"
	original := string(l.fleet.files[file].Data)
	push := func(args string) string {
		l.fleet.write(file, original+"  patches:\n    controlPlane:\n    - inline: {cluster: {apiServer: {extraArgs: {"+args+"}}}}\n")
		return l.source.Push(l.fleet.files)
	}
	running := func(flag string) (names []string) {
		for _, node := range l.farm {
			if slices.Contains(node.(*talossim.Node).APIServerArgs(), flag) {
				names = append(names, node.Name())
			}
		}
		return names
	}
	serving := func(flag string) bool { return len(running(flag)) == 3 && probe.ready(t.Context()) == 3 }
	broken := map[string]bool{}
	runUntil := func(what string, done func(Report) bool) {
		t.Helper()
		reached := false
		report := l.run(config, func(r Report) bool {
			for _, name := range running("--event-tll=3h") {
				broken[name] = true
			}
			reached = len(r.Clusters) > 0 && r.Clusters[0].State != nil && done(r)
			return reached || probe.outage.Load()
		})
		require.False(t, probe.outage.Load(), "%s: fewer than two API servers were ready", what)
		require.True(t, reached, "%s: %v", what, report.Problems())
	}
	rollOutValidFlag := func(what string) {
		t.Helper()
		commit, early := push("event-ttl: 2h"), false
		runUntil(what, func(r Report) bool {
			if !allReady(r) || r.Clusters[0].State.Revision.Applied != commit {
				return false
			}
			done := serving("--event-ttl=2h")
			early = early || !done
			return done
		})
		require.False(t, early, "%s: Ready before every API server served with the flag", what)
	}

	rollOutValidFlag("the valid flag")

	push("event-tll: 3h")
	var stopped string
	runUntil("the invalid flag is rolled back", func(r Report) bool {
		for name, m := range r.Clusters[0].State.Machines {
			if broken[name] && m.Ready.Reason == "RolloutStopped" && strings.Contains(m.Ready.Message, "kube-apiserver") {
				stopped = name
				return !allReady(r) && serving("--event-ttl=2h")
			}
		}
		return false
	})

	rollOutValidFlag("the revert")
	require.Equal(t, map[string]bool{stopped: true}, broken)
	l.promisesKept()
}

// The old API server keeps serving, so only the pod's definition reveals the failure.
func TestRollout_RejectsFlagThatTalosReserves(t *testing.T) {
	t.Parallel()
	l := newSimulatedLab(t, 1, 0)
	config := l.config("agent-1")
	require.True(t, allReady(l.run(config, allReady)))

	const file = "clusters/prod/cluster.yaml"
	l.fleet.write(file, string(l.fleet.files[file].Data)+"  patches: {all: [{inline: {cluster: {apiServer: {extraArgs: {etcd-servers: other}}}}}]}\n")
	commit := l.source.Push(l.fleet.files)
	report := l.run(config, func(r Report) bool {
		if len(r.Clusters) == 0 || r.Clusters[0].State == nil {
			return false
		}
		state := r.Clusters[0].State
		return state.Revision.Applied == commit && (allReady(r) || state.Rollout != nil && state.Rollout.Stopped != "")
	})
	require.Regexp(t, "was rolled back: .*kube-apiserver", report.Clusters[0].State.Machines["cp-1"].Ready.Message)
}
