package recovery

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/model"
)

func TestWhatKeepsOthersFromJoiningIsRemovedByItsID(t *testing.T) {
	for name, test := range map[string]struct {
		spoil  func(b *model.Machine)
		grace  time.Duration
		resets int
	}{
		"a learner that nobody promotes": {func(b *model.Machine) { b.Inject(times(1, stayLearner)) }, DefaultTiming().Learner, 1},
		"a member that never got a name": {func(b *model.Machine) { b.Inject(times(1, stayNameless)) }, DefaultTiming().Nameless, 0},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld("cp-1", "cp-2", "cp-3")
			test.spoil(w.machines["cp-2"])
			s := newStage(t, w)
			m, _, err := s.run(0)
			require.NoError(t, err, s.said)
			s.requireWhole(m)
			require.Equal(t, 1, s.count("remove-member cp-1"), "over the one that recovered")
			require.Equal(t, test.resets, s.count("reset cp-2"))
			require.Equal(t, test.resets, s.count("reset"))
			removed := m.last(ActRemoveMember, "cp-1")
			require.Equal(t, "cp-2", removed.Facts[factOf])
			require.GreaterOrEqual(t, removed.At.Sub(m.Recovered.At), test.grace)
			require.Less(t, removed.At.Sub(m.Recovered.At), test.grace+time.Minute)
		})
	}
}

func TestALearnerThatWasPromotedMeanwhileIsNotRemoved(t *testing.T) {
	w := newWorld("cp-1", "cp-2", "cp-3")
	w.machines["cp-2"].Inject(times(1, stayLearner))
	s := newStage(t, w)
	r, _, ctx := s.process(0)
	require.NoError(t, s.begin(ctx, r))
	r.Fence = fenceFunc(func(i Intent) {
		if i.Action == ActRemoveMember {
			t.Error("it is a voter by now")
		}
	})
	var due *action
	for due == nil {
		r.look(ctx)
		step := decide(input{Marker: r.marker, Seen: r.seen, Now: r.now(), Timing: r.Timing, Unjoined: ages(r.unjoined, r.passed())})
		if step.Action != nil && step.Action.Kind == ActRemoveMember {
			due = step.Action
			continue
		}
		require.NoError(t, r.step(ctx))
	}
	w.machines["cp-2"].ClearFaults()
	w.Tick()
	require.ErrorIs(t, r.do(ctx, due), errMoved)
	require.Zero(t, s.count("remove-member"))
	m, err := r.Go(ctx)
	require.NoError(t, err, s.said)
	s.requireWhole(m)
	require.Zero(t, s.count("remove-member")+s.count("reset"))
}

func TestAStragglerIsWipedAgainAtMostEveryTenMinutes(t *testing.T) {
	w := newWorld("cp-1", "cp-2", "cp-3")
	s := newStage(t, w, "cp-1", "cp-2", "cp-3")
	r, _, ctx := s.process(0)
	require.NoError(t, s.begin(ctx, r))
	for r.marker.Phase != PhaseJoining {
		require.NoError(t, r.step(ctx))
	}
	// Somebody's old etcd takes cp-3 in, twice.
	old := func() {
		b := w.machines["cp-3"]
		if b.Etcd != nil {
			b.Etcd.Remove(b.Member)
		}
		b.Etcd, b.Member = w.old, 9
		b.SetEtcdService("Running", "started")
	}
	old()
	for s.count("reset") < 1 {
		require.NoError(t, r.step(ctx))
	}
	first := r.marker.last(ActReset, "cp-3").At
	for w.machines["cp-3"].Etcd == w.old {
		require.NoError(t, r.step(ctx))
	}
	old()
	// Another process goes on, which knows of the first time from the marker.
	r, _, ctx = s.process(0)
	require.NoError(t, s.begin(ctx, r))
	m, err := r.Go(ctx)
	require.NoError(t, err, s.said)
	s.requireWhole(m)
	require.Equal(t, 2, s.count("reset cp-3"))
	require.Equal(t, 2, s.count("reset"))
	require.GreaterOrEqual(t, m.last(ActReset, "cp-3").At.Sub(first), DefaultTiming().Again)
}

func TestNothingRecoversBesideTheAgentsOwnEtcdWhileThatAnswers(t *testing.T) {
	w := newWorld("cp-1", "cp-2", "cp-3")
	w.runOld("cp-1") // it lives without the others
	for _, name := range []string{"cp-2", "cp-3"} {
		w.machines[name].Inject(neverJoin)
	}
	s := newStage(t, w, "cp-1", "cp-2", "cp-3")
	s.own, s.target = "cp-1", "cp-2"
	m, _, err := s.run(0)
	var stopped *StoppedError
	require.ErrorAs(t, err, &stopped)
	require.ErrorContains(t, err, "the old etcd on cp-1 still responds; recovery waits until it stops")
	require.Equal(t, PhaseRecovering, m.Phase)
	require.Zero(t, s.count("recover")+s.count("upload"))
	require.Empty(t, s.wrong)
}

func TestTheAgentsOwnMachineIsWipedLast(t *testing.T) {
	w := newWorld("cp-1", "cp-2", "cp-3")
	w.runOld("cp-1", "cp-2", "cp-3", "gone-1", "gone-2", "gone-3", "gone-4")
	s := newStage(t, w, "cp-1", "cp-2", "cp-3")
	s.own, s.target = "cp-1", "cp-2"
	m, _, err := s.run(0)
	require.NoError(t, err, s.said)
	s.requireWhole(m)
	require.Equal(t, []string{"reset cp-2", "reset cp-3", "upload cp-2", "recover cp-2", "reset cp-1"}, s.accepted)
	require.True(t, runs(w.machines["cp-1"], w.recovered()))
	require.Equal(t, fact.Yes, s.machines["cp-3"].Observe().Etcd.ServiceHealthy)
}

// TestNothingRecoversBesideAnOldEtcdOfWhichNothingIsKnown: only a service that is seen to be unwell, or to have ended, is quiet.
func TestNothingRecoversBesideAnOldEtcdOfWhichNothingIsKnown(t *testing.T) {
	for name, test := range map[string]struct {
		service string
		health  fact.Fact
		waits   string
	}{
		"it is unwell":                     {"Running", fact.No, ""},
		"it answers":                       {"Running", fact.Yes, "still responds;"},
		"it runs and says nothing yet":     {"Running", fact.Unknown, "cannot tell whether the old etcd on cp-2 still responds (its service is Running)"},
		"it waits to be started":           {"Waiting", fact.Unknown, "cannot tell whether the old etcd on cp-2 still responds (its service is Waiting)"},
		"its services could not be read":   {"", fact.Unknown, "cannot tell whether the old etcd on cp-2 still responds (its service is missing)"},
		"it failed before it came to run":  {"Failed", fact.Unknown, ""},
		"it was ended and says no health":  {"Finished", fact.Unknown, ""},
		"it failed, and was seen unwell":   {"Failed", fact.No, ""},
		"it is about to start, and unwell": {"Preparing", fact.No, ""},
	} {
		t.Run(name, func(t *testing.T) {
			in := stopping(PhaseRecovering)
			in.Marker.Own = "cp-2"
			in.see("cp-2", func(o *talos.Observation) {
				o.Etcd.Data, o.Etcd.Service, o.Etcd.ServiceHealthy = fact.Yes, test.service, test.health
			})
			step := decide(*in)
			if test.waits != "" {
				require.Nil(t, step.Action)
				require.Contains(t, display.Text(step.Wait), test.waits)
				return
			}
			require.NotNil(t, step.Action, "%+v", step)
			require.Equal(t, ActUpload, step.Action.Kind)
		})
	}
}
