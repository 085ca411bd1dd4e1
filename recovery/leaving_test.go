package recovery

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/crashmatrix"
)

// working gives three control planes whose etcd works, of which cp-3 is the last to keep it.
func working(t *testing.T) *stage {
	t.Helper()
	w := newWorld("cp-1", "cp-2", "cp-3")
	w.runOld("cp-1", "cp-2", "cp-3")
	s := newStage(t, w, "cp-1", "cp-2", "cp-3")
	s.holder = "cp-3"
	return s
}

func TestOfAnEtcdThatWorksOneMachineIsWipedAndTheOthersLeave(t *testing.T) {
	s := working(t)
	withKubernetes(s)
	m, _, err := s.run(0)
	require.NoError(t, err, s.said)
	s.requireWhole(m)
	require.Equal(t, []string{"leave cp-1", "leave cp-2", "reset cp-3", "upload cp-1", "recover cp-1", "cordon cp-2", "evict cp-2", "evict cp-2", "reboot cp-2",
		"uncordon cp-2"}, s.accepted[:10])
	left, reset := m.last(ActLeave, "cp-2"), m.last(ActReset, "cp-3")
	require.GreaterOrEqual(t, reset.At.Sub(left.OutcomeAt), 40*time.Second, "the API servers were seen gone")
	require.Less(t, reset.At.Sub(left.OutcomeAt), time.Minute, "and no longer was waited")
}

func TestAnAPIServerThatIsNotSeenToEndIsWaitedForTwoMinutesAndSaid(t *testing.T) {
	for name, spoil := range map[string]func(b *model.Machine, now time.Time){
		"it can't be asked":  func(b *model.Machine, _ time.Time) { b.Inject(hideContainers) },
		"it lives on and on": func(b *model.Machine, now time.Time) { b.ServesUntil = now.Add(time.Hour) },
	} {
		t.Run(name, func(t *testing.T) {
			s := working(t)
			r, _, ctx := s.process(0)
			require.NoError(t, s.begin(ctx, r))
			for s.count("leave") < 2 {
				require.NoError(t, r.step(ctx))
			}
			spoil(s.machines["cp-2"], s.clock.Now())
			m, err := r.Go(ctx)
			require.NoError(t, err, s.said)
			s.requireWhole(m)
			require.InDelta(t, DefaultTiming().Servers, m.last(ActReset, "cp-3").At.Sub(m.last(ActLeave, "cp-2").OutcomeAt), float64(10*time.Second))
			require.Contains(t, m.Notes[0], "the API servers of cp-2 were not seen to stop within 2m0s")
		})
	}
}

// doors opens a connection at once, whoever asks.
type doors struct{ Nodes }

func (doors) Dial(context.Context, talos.Target) (Session, error) { return answering{}, nil }

type answering struct{ Session }

func (answering) APIServer(context.Context) (fact.Fact, error) { return fact.No, nil }
func (answering) Close() error                                 { return nil }

func TestThoseThatLeftAreAskedSideBySideForTheirAPIServers(t *testing.T) {
	const machines = 20000 // so many that some have answered before the last is asked
	r := &Run{Nodes: doors{}, marker: &Marker{Phase: PhaseLeaving}, seen: map[string]Seen{}, Timing: DefaultTiming()}
	for n := range machines {
		m := Machine{Name: fmt.Sprint("cp-", n)}
		r.marker.Machines = append(r.marker.Machines, m)
		r.seen[m.Name] = Seen{Observation: talos.Observation{Mode: talos.ModeConfigured, Etcd: talos.EtcdObservation{Data: fact.No}}}
	}
	r.askServers(t.Context())
	for name, seen := range r.seen {
		require.Equal(t, fact.No, seen.APIServer, name)
	}
}

func TestOneThatLeftIsRebootedWithItsPodsWhereNobodyCanMoveThem(t *testing.T) {
	for name, test := range map[string]struct {
		spoil func(s *stage)
		after time.Duration
		says  string
	}{
		"the Kubernetes API doesn't answer": {func(s *stage) { s.kubernetes.down = "no route to host" }, 10 * time.Minute, "has been unavailable for 10m0s (no route to host)"},
		"no way to it is known":             {func(s *stage) { s.kubernetes = nil }, 0, "no Kubernetes client is configured"},
		"a budget holds one":                {func(s *stage) { s.machines["cp-2"].Node.Held = "is held by the budget shop/web" }, 0, "shop/web-0 is held by the budget"},
	} {
		t.Run(name, func(t *testing.T) {
			s := working(t)
			withKubernetes(s)
			test.spoil(s)
			back(s, 30*time.Minute)
			m, _, err := s.run(0)
			require.NoError(t, err, s.said)
			s.requireWhole(m)
			require.Equal(t, 1, s.count("reboot"))
			require.Equal(t, 2, s.machines["cp-2"].Node.Pods)
			require.Contains(t, m.Notes[0], "cp-2 was rebooted without being drained: ")
			require.Contains(t, m.Notes[0], test.says)
			require.GreaterOrEqual(t, m.last(ActReboot, "cp-2").At.Sub(m.Recovered.At), test.after)
			require.Less(t, m.last(ActReboot, "cp-2").At.Sub(m.Recovered.At), test.after+5*time.Minute)
		})
	}
}

func TestACordonThatCanNotBeLiftedIsLeftToBeLiftedLater(t *testing.T) {
	s := working(t)
	withKubernetes(s)
	r, _, ctx := s.process(0)
	require.NoError(t, s.begin(ctx, r))
	for s.count("reboot") == 0 {
		require.NoError(t, r.step(ctx))
	}
	require.Equal(t, m0(r).ID, s.machines["cp-2"].Node.CordonedBy)
	s.kubernetes.down = "gone"
	for r.marker.Phase == PhaseJoining {
		require.NoError(t, r.step(ctx))
	}
	m := r.marker
	left := m.LeftCordons()
	require.Len(t, left, 1)
	require.Equal(t, "uid-cp-2", left["cp-2"].NodeUID)
	require.Equal(t, m.ID, left["cp-2"].Owner)
}

// back has the Kubernetes API answer again after a while.
func back(s *stage, after time.Duration) {
	if c := s.kubernetes; c != nil && c.down != "" {
		c.backAt = s.clock.Now().Add(after)
	}
}

func m0(r *Run) *Marker { return r.marker }

func TestSomebodyElsesCordonStays(t *testing.T) {
	s := working(t)
	withKubernetes(s)
	s.machines["cp-2"].Node.Unschedulable, s.machines["cp-2"].Node.CordonedBy = true, "somebody"
	m, _, err := s.run(0)
	require.NoError(t, err, s.said)
	require.Equal(t, "somebody", s.machines["cp-2"].Node.CordonedBy)
	require.Zero(t, s.machines["cp-2"].Node.Pods, "its pods are moved all the same")
	require.Empty(t, m.LeftCordons())
}

func TestALeaveThatFailsIsAskedForAgain(t *testing.T) {
	s := working(t)
	s.machines["cp-2"].Inject(times(maxLeaves-1, failLeaves))
	began := s.clock.Now()
	m, _, err := s.run(0)
	require.NoError(t, err, s.said)
	s.requireWhole(m)
	require.Equal(t, maxLeaves+1, s.count("leave"))
	require.Equal(t, 1, s.count("reset"))
	require.Greater(t, s.clock.Now().Sub(began), 20*time.Minute, "etcd has its time to become healthy")
}

func TestNothingIsWipedWhileAMachineDoesNotLeave(t *testing.T) {
	for name, spoil := range map[string]func(w *world){
		"one refuses to leave":      func(w *world) { w.machines["cp-2"].Inject(failLeaves) },
		"one doesn't answer":        func(w *world) { w.machines["cp-2"].PowerOff() },
		"the holder doesn't answer": func(w *world) { w.machines["cp-3"].PowerOff() },
		"a stranger is a member": func(w *world) {
			w.old.Members = append(w.old.Members, talos.EtcdMember{ID: 5, Name: "stranger"})
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := working(t)
			spoil(s.world)
			m, _, err := s.run(0)
			var stopped *StoppedError
			require.ErrorAs(t, err, &stopped, s.said)
			require.Equal(t, PhaseLeaving, m.Phase)
			require.Zero(t, s.count("reset")+s.count("upload")+s.count("recover"))
		})
	}
}

func TestKilledAtAnyPointOfAGentleRestoreTheNextRunEndsItRight(t *testing.T) {
	_, points, err := working(t).run(0)
	require.NoError(t, err)
	require.Greater(t, points, 30)
	crashmatrix.Of(t, "restore of an etcd that works, one machine wiped", crashmatrix.Modelled).Each(t, points, points, 0, nil, func(t *testing.T, n int) {
		s := working(t)
		_, _, _ = s.run(n + 1)
		m, _, err := s.run(0)
		require.NoError(t, err, s.said)
		s.requireWhole(m)
		require.Equal(t, 1, s.count("recover"), s.accepted)
		require.Equal(t, 1, s.count("reset"), s.accepted)
		require.Equal(t, 2, s.count("leave"), s.accepted)
		require.Less(t, slices.Index(s.accepted, "leave cp-2"), slices.Index(s.accepted, "reset cp-3"))
	})
}

func TestAHolderThatIsLeftAloneWithoutAQuorumIsWipedAllTheSame(t *testing.T) {
	now, timing := time.Date(2026, 11, 30, 12, 0, 0, 0, time.UTC), DefaultTiming()
	long := now.Add(-timing.Broken - time.Second)
	for name, test := range map[string]struct {
		change func(m *Marker, seen map[string]Seen)
		goesOn bool
	}{
		"all others left long ago and hold nothing": {func(*Marker, map[string]Seen) {}, true},
		"the last one left a moment ago":            {func(m *Marker, _ map[string]Seen) { m.Intents[1].OutcomeAt = now.Add(-timing.Broken) }, false},
		"there may be a member that nobody knows":   {func(m *Marker, _ map[string]Seen) { m.Intents[1].Facts = nil }, false},
		"one was never told to leave":               {func(m *Marker, _ map[string]Seen) { m.Intents = m.Intents[1:] }, false},
		"one holds data":                            {func(_ *Marker, seen map[string]Seen) { with(seen, "cp-3", talos.ModeConfigured, fact.Yes) }, false},
		"nobody knows whether one holds data":       {func(_ *Marker, seen map[string]Seen) { with(seen, "cp-3", talos.ModeConfigured, fact.Unknown) }, false},
		"one doesn't answer":                        {func(_ *Marker, seen map[string]Seen) { with(seen, "cp-3", talos.ModeUnknown, fact.No) }, false},
		"the holder doesn't answer":                 {func(_ *Marker, seen map[string]Seen) { with(seen, "cp-2", talos.ModeUnknown, fact.Yes) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			m := &Marker{Phase: PhaseLeaving, Began: now.Add(-10 * time.Minute), Holder: "cp-2", Target: "cp-1",
				Machines: []Machine{{Name: "cp-1"}, {Name: "cp-2"}, {Name: "cp-3"}}}
			seen := map[string]Seen{}
			with(seen, "cp-2", talos.ModeConfigured, fact.Yes)
			for _, left := range []string{"cp-1", "cp-3"} {
				m.Intents = append(m.Intents, Intent{Action: ActLeave, Machine: left, Outcome: OutcomeOK, At: long, OutcomeAt: long})
				with(seen, left, talos.ModeConfigured, fact.No)
			}
			m.Intents[1].Facts = map[string]string{factLast: "yes"}
			test.change(m, seen)
			step := decide(input{Marker: m, Seen: seen, Now: now, Timing: timing})
			if !test.goesOn {
				require.Contains(t, display.Text(step.Wait), "etcd on cp-2, which the others must leave, is not responding")
				return
			}
			require.Equal(t, PhaseConfiguring, step.Phase, display.Text(step.Wait))
			require.Equal(t, "etcd on cp-2 stopped responding after all other members left", step.Note)
		})
	}
}

func TestALeaveSaysWhetherItIsTheLastOne(t *testing.T) {
	for name, test := range map[string]struct {
		more []talos.EtcdMember
		last string
	}{
		"the holder and it are the members": {nil, "yes"},
		"another one is a member":           {[]talos.EtcdMember{{ID: 3}}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			seen := map[string]Seen{}
			for n, on := range []string{"cp-1", "cp-2"} {
				with(seen, on, talos.ModeConfigured, fact.Yes)
				s := seen[on]
				s.Etcd.MemberID = uint64(n + 1)
				s.Etcd.Members = append([]talos.EtcdMember{{ID: 1}, {ID: 2}}, test.more...)
				seen[on] = s
			}
			now := time.Date(2026, 11, 30, 12, 0, 0, 0, time.UTC)
			step := decide(input{Marker: &Marker{Phase: PhaseLeaving, Began: now, Holder: "cp-2", Target: "cp-1", Machines: []Machine{{Name: "cp-1"}, {Name: "cp-2"}}},
				Seen: seen, Now: now, Timing: DefaultTiming()})
			require.NotNil(t, step.Action)
			require.Equal(t, ActLeave, step.Action.Kind)
			require.Equal(t, test.last, step.Action.Facts[factLast])
		})
	}
}

// with has a machine be seen so; its etcd, where it has one, gives no list of members.
func with(seen map[string]Seen, name string, mode talos.Mode, data fact.Fact) {
	var s Seen
	s.Mode, s.Stage, s.Etcd.Data, s.APIServer = mode, "running", data, fact.No
	seen[name] = s
}

func TestLeave_RemovedMemberNamesItsWipe(t *testing.T) {
	m := &Marker{Phase: PhaseLeaving, Began: time.Now(), Holder: "cp-1", Machines: []Machine{{Name: "cp-1"}, {Name: "cp-2", Endpoint: "10.0.0.2:50000"}},
		Intents: []Intent{{Action: ActLeave, Machine: "cp-2", Outcome: OutcomeUnknown, Attempt: maxLeaves, At: time.Now()}}}
	seen := map[string]Seen{}
	with(seen, "cp-1", talos.ModeConfigured, fact.Yes)
	with(seen, "cp-2", talos.ModeConfigured, fact.Yes)
	holder := seen["cp-1"]
	holder.Etcd.Members = []talos.EtcdMember{{ID: 1, Name: "cp-1"}}
	seen["cp-1"] = holder
	step := decide(input{Marker: m, Seen: seen, Now: time.Now().Add(20 * time.Minute), Timing: DefaultTiming()})
	require.Contains(t, display.Text(step.Stop), "'talosctl -n 10.0.0.2 reset --graceful=false")
}
