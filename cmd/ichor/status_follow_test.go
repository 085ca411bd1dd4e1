package main

import (
	"bytes"
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/command/root"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/test/support/statetest"
)

// manualTicks is a clock whose ticker fires when the test sends to it.
type manualTicks struct {
	clock.RealClock
	ticks chan time.Time
}

func (m manualTicks) NewTicker(time.Duration) clock.Ticker { return m }
func (m manualTicks) C() <-chan time.Time                  { return m.ticks }
func (m manualTicks) Stop()                                {}

// heartbeat stores the lease and the progress of an agent that last confirmed prod at a time.
func (b *stateBench) heartbeat(at time.Time) {
	lease := fmt.Sprintf(`{"schemaVersion":1,"shard":0,"holder":"a","token":1,"generation":1,"nonce":"n","renewedAt":%q}`, at.Format(time.RFC3339))
	progress := `{"schemaVersion":1,"token":1,"clusters":{"prod":{"current":true}}}`
	for key, data := range map[string]string{"leases/0.json": lease, "leases/0.progress.json": progress} {
		_, err := b.store.Put(b.t.Context(), key, []byte(data), objectstore.IfAbsent())
		require.NoError(b.t, err)
	}
}

func TestStatus_FollowPrintsEachStepOnce(t *testing.T) {
	b := newStateBench(t)
	agent := b.agent()
	steps := []string{"Talos: 2 of 5 upgraded; draining w-1", "Talos: 3 of 5 upgraded; draining w-2"}
	require.NoError(t, agent.Create(t.Context(), &clusterstate.State{Cluster: clusterstate.ClusterIdentity{Name: "prod"},
		Ready: clusterstate.NewReadiness(clusterstate.Condition{Reason: "Upgrading", Message: diag.New(steps[0])})}))
	b.heartbeat(time.Now())

	var out, stderr bytes.Buffer
	manual := manualTicks{ticks: make(chan time.Time)}
	a := &cli.App{Verbose: true, Terminal: &cli.Terminal{In: strings.NewReader(""), Out: &out, Err: &stderr}, Clock: manual, Getenv: func(string) string { return "" }}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	exited := make(chan int, 1)
	go func() {
		exited <- root.Execute(ctx, a, []string{"status", "--follow", "--max-age", "24h", "--state", "file://" + b.state})
	}()
	// A tick is received only between reads, so three of them enclose two whole reads.
	readTwice := func() {
		for range 3 {
			select {
			case manual.ticks <- time.Time{}:
			case code := <-exited:
				t.Fatalf("the command exited with %d: %s", code, &stderr)
			}
		}
	}
	readTwice()
	require.NoError(t, agent.Swap(t.Context(), func(s *clusterstate.State) error { statetest.SetMessage(&s.Ready, diag.New(steps[1])); return nil }))
	readTwice()
	stop()

	require.Equal(t, cli.ExitOK, <-exited)
	require.Equal(t, steps, regexp.MustCompile(`Talos: .* w-\d`).FindAllString(out.String(), -1), out.String())
}

func TestStatus_WaitReportsStoppedAgentAndInterruption(t *testing.T) {
	b := newStateBench(t)
	require.NoError(t, b.agent().Create(t.Context(), &clusterstate.State{Cluster: clusterstate.ClusterIdentity{Name: "prod"}, Ready: clusterstate.NewReadiness(clusterstate.Condition{Reason: "Upgrading"})}))
	b.heartbeat(time.Now().Add(-2 * time.Minute))

	var out, stderr bytes.Buffer
	manual := manualTicks{ticks: make(chan time.Time)}
	a := &cli.App{Verbose: true, Terminal: &cli.Terminal{In: strings.NewReader(""), Out: &out, Err: &stderr}, Clock: manual, Getenv: func(string) string { return "" }}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	go func() {
		defer stop()
		for range 3 {
			select {
			case manual.ticks <- time.Time{}:
			case <-ctx.Done():
			}
		}
	}()
	require.Equal(t, cli.ExitCannot, root.Execute(ctx, a, []string{"status", "--wait", "1h", "--state", "file://" + b.state}))
	require.Equal(t, 1, strings.Count(stderr.String(), "no agent is active for prod"), stderr.String())
	require.Contains(t, stderr.String(), "ichor: stopped waiting; the work continues\n")
}

func TestStatus_WaitSaysHowToEndAPause(t *testing.T) {
	b := newStateBench(t)
	paused := &clusterstate.State{Cluster: clusterstate.ClusterIdentity{Name: "prod"}, Ready: clusterstate.NewReadiness(clusterstate.Condition{Reason: "Paused"})}
	paused.Revision.Observed = "4f2d0b8"
	paused.Revision.Applied = "4f2d0b8"
	require.NoError(t, b.agent().Create(t.Context(), paused))
	b.heartbeat(time.Now())

	var out, stderr bytes.Buffer
	a := &cli.App{Terminal: &cli.Terminal{In: strings.NewReader(""), Out: &out, Err: &stderr}, Clock: clock.RealClock{}, Getenv: func(string) string { return "" }}
	require.Equal(t, cli.ExitWaiting, root.Execute(t.Context(), a, []string{"status", "--wait", "1000h", "--state", "file://" + b.state}))
	require.Contains(t, stderr.String(), "remove the annotation ichor.maesh.dev/paused")

	// A commit that the agent has yet to see may already end the pause.
	stderr.Reset()
	a = &cli.App{Terminal: a.Terminal, Clock: a.Clock, Getenv: a.Getenv}
	require.Equal(t, cli.ExitWaiting, root.Execute(t.Context(), a, []string{"status", "--wait", "1s", "--commit", strings.Repeat("a", 40), "--state", "file://" + b.state}))
	require.Contains(t, stderr.String(), "if the agent has not seen the commit")
}
