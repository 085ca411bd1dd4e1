package recovery

import (
	"context"
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"ichor.maesh.dev/test/model"
)

// advanceUntil drives a run until done reports true.
func (s *stage) advanceUntil(r *Run, done func() bool) {
	s.t.Helper()
	for !done() {
		require.NotEqual(s.t, PhaseDone, r.marker.Phase, s.said)
		require.NoError(s.t, r.step(s.t.Context()), s.said)
	}
}

// shiftedClock is a wall clock that was set.
type shiftedClock struct {
	clock.WithTicker
	by time.Duration
}

func (c shiftedClock) Now() time.Time { return c.WithTicker.Now().Add(c.by) }

func TestDrain_UsesMonotonicClock(t *testing.T) {
	for _, shift := range []time.Duration{time.Hour, -time.Hour} {
		s := working(t)
		withKubernetes(s, "w-1")
		for _, b := range s.machines {
			b.Node.Attached = "pv-1"
		}
		r, _, ctx := s.process(0)
		require.NoError(t, s.begin(ctx, r))
		s.advanceUntil(r, func() bool { return s.count("cordon") > 0 })
		cordoned := s.clock.Now()
		r.Clock = shiftedClock{s.clock, shift}
		s.advanceUntil(r, func() bool { return s.count("reboot") > 0 })
		require.WithinDuration(t, cordoned.Add(defaultDrain), s.clock.Now(), 5*time.Second, "clock set by %s", shift)
	}
}

func TestDrain_SkippedIfPodsCannotMove(t *testing.T) {
	s := working(t)
	withKubernetes(s)
	s.machines["cp-1"].Node.Unschedulable, s.machines[s.holder].Node.Unschedulable = true, true
	m, _, err := s.run(0)
	require.NoError(t, err)
	require.Zero(t, s.count("evict"))
	require.Contains(t, fmt.Sprint(m.Notes), "no other node can run its pods")
}

// expiringLease is a fence that is lost during one write of the marker.
type expiringLease struct {
	MarkerFile
	stage *stage
	// writes counts down to that write; calls is how many calls were made before it.
	writes, calls int
}

func (l *expiringLease) Swap(ctx context.Context, content json.RawMessage) error {
	if l.writes--; l.writes == 0 {
		l.calls = len(l.stage.accepted)
	}
	return l.MarkerFile.Swap(ctx, content)
}

func (l *expiringLease) Check(context.Context) error {
	if l.writes <= 0 {
		return &FenceError{Why: "the lease expired"}
	}
	return nil
}

func (l *expiringLease) Hold(ctx context.Context) error { return l.Check(ctx) }

func (l *expiringLease) Begin(ctx context.Context, _ Intent) error { return l.Check(ctx) }

func TestRun_RechecksLeaseBeforeEachCall(t *testing.T) {
	for write := 1; ; write++ {
		s := working(t)
		withKubernetes(s, "w-1")
		r, _, ctx := s.process(0)
		lease := &expiringLease{MarkerFile: r.Marker, stage: s, writes: write}
		r.Marker, r.Fence = lease, lease
		require.NoError(t, s.begin(ctx, r))
		m, err := r.Go(ctx)
		require.Empty(t, s.accepted[lease.calls:], "calls after the lease expired in write %d", write)
		if err == nil {
			return
		}
		for _, intent := range m.Intents {
			require.Contains(t, []Outcome{OutcomeOK, OutcomeRefused}, intent.Outcome)
		}
		m, _, err = s.run(0)
		require.NoError(t, err, s.said)
		s.requireWhole(m)
	}
}

func TestRun_SendsResetsInOnePass(t *testing.T) {
	s := working(t)
	s.holder = ""
	r, _, ctx := s.process(0)
	require.NoError(t, s.begin(ctx, r))
	_, _, err := r.Advance(ctx)
	require.NoError(t, err)
	require.Equal(t, []string{"reset cp-1", "reset cp-2", "reset cp-3"}, s.accepted)
}

// lateManager is a cluster whose controller manager shows the snapshot's lease until it runs.
type lateManager struct {
	*testCluster
	running bool
}

func (c *lateManager) ControllerManagerRenewed(context.Context) (time.Time, error) {
	if c.running {
		return c.world.clock.Now(), nil
	}
	return time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC), nil
}

func TestRun_WaitsForControllerManager(t *testing.T) {
	s := working(t)
	cluster := &lateManager{testCluster: withKubernetes(s, "w-1", "w-2")}
	before := podsBefore(s)
	r, _, ctx := s.process(0)
	r.Kubernetes = cluster
	require.NoError(t, s.begin(ctx, r))
	s.advanceUntil(r, func() bool { return r.marker.Survivors != nil && s.clock.Since(r.marker.Survivors.Since) > time.Minute })
	require.Empty(t, cluster.Deleted)
	require.Contains(t, r.said, "kube-controller-manager")
	cluster.running = true
	_, err := r.Go(ctx)
	require.NoError(t, err)
	requireAnew(t, s, before)
}

func TestRun_RedactsMessagesButNotFacts(t *testing.T) {
	const secret = "registry-password"
	for name, spoil := range map[string]func(*model.Machine){
		"note": func(b *model.Machine) { b.Node.Held = "is held by " + secret },
		"stop": func(b *model.Machine) { b.Inject(neverJoin) },
	} {
		t.Run(name, func(t *testing.T) {
			s := working(t)
			withKubernetes(s, "w-1")
			for _, b := range s.machines {
				spoil(b)
			}
			r, _, ctx := s.process(0)
			r.Scrubber.Add(secret, "running pre state", "cp-1-boot-1")
			require.NoError(t, s.begin(ctx, r))
			m, stopped := r.Go(ctx)
			stored, err := json.Marshal(m)
			require.NoError(t, err)
			all := fmt.Sprint(string(stored), s.said, stopped)
			require.NotContains(t, all, secret)
			require.NotContains(t, all, "running pre state")
			require.Equal(t, "cp-1-boot-1", m.Recovered.Boots["cp-1"])
		})
	}
}
