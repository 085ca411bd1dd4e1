package decide_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/decide"
	"ichor.maesh.dev/reconcile/engine/converge"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/support/decidetest"
	"ichor.maesh.dev/test/support/statetest"
)

// aClock is set forward at will while what really passes is another thing.
type aClock struct {
	wall   time.Time
	passed time.Duration
}

func (c *aClock) turn(by time.Duration) { c.wall, c.passed = c.wall.Add(by), c.passed+by }

func (c *aClock) set(by time.Duration) { c.wall = c.wall.Add(by) }

func (c *aClock) Now() statefile.Instant {
	return statefile.Instant{Monotonic: c.passed, Boot: c.passed, Wall: c.wall}
}

// aged gives an input the time of a clock, and what its process knows of a state.
func aged(in *core.Input, c *aClock, known *core.KnownMoments, s *clusterstate.State) *core.Input {
	in.Now, in.State = c.wall, s
	in.SetAges(known.Update(s, c.Now()))
	return in
}

// TestAClockThatIsSetForwardHasNothingDoneTooEarly: each wait protects a machine, and lasts as long as it says by the clock that nobody sets,
// in a process that saw its beginning and in one that found it in the state.
func TestAClockThatIsSetForwardHasNothingDoneTooEarly(t *testing.T) {
	timing := core.DefaultTiming()
	kubernetes := func(in *core.Input) { in.Kubernetes = &core.KubernetesView{} }
	for name, test := range map[string]struct {
		wait time.Duration
		// over says whether what is waited for is believed to be over.
		over func(in *core.Input, s *clusterstate.State, etcd core.EtcdView) bool
		// begin puts the beginning into the state.
		begin func(s *clusterstate.State, at time.Time)
		spoil func(s *ops.Situation)
	}{
		"a machine that was shut down isn't believed off": {
			wait:  timing.Silent,
			begin: func(s *clusterstate.State, at time.Time) { s.Operations[0].SilentSince = at },
			spoil: func(s *ops.Situation) { decidetest.SilenceMachine(*s, "cp-3"); kubernetes(s.In) },
			over: func(in *core.Input, s *clusterstate.State, _ core.EtcdView) bool {
				off, _ := ops.GoneSilent(in, s.Operations[0], "cp-3", timing.Silent)
				return off
			},
		},
		"a machine that wipes itself isn't believed off": {
			wait:  timing.Wiped,
			begin: func(s *clusterstate.State, at time.Time) { s.Operations[0].SilentSince = at },
			spoil: func(s *ops.Situation) { decidetest.SilenceMachine(*s, "cp-3"); kubernetes(s.In) },
			over: func(in *core.Input, s *clusterstate.State, _ core.EtcdView) bool {
				off, _ := ops.GoneSilent(in, s.Operations[0], "cp-3", timing.Wiped)
				return off
			},
		},
		"a learner isn't taken out of etcd": {
			wait: timing.LearnerGrace,
			begin: func(s *clusterstate.State, at time.Time) {
				s.Joins = map[string]*clusterstate.JoinState{"3": {Machine: "cp-3", FirstSeen: at}}
			},
			spoil: func(s *ops.Situation) {
				for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
					decidetest.ChangeSeen(*s, name, func(seen *core.Seen) {
						seen.Etcd.Members = []talos.EtcdMember{seen.Etcd.Members[0], seen.Etcd.Members[1], seen.Etcd.Members[2]}
						seen.Etcd.Members[2].Learner = true
					})
				}
			},
			over: func(in *core.Input, s *clusterstate.State, etcd core.EtcdView) bool {
				return converge.RepairMembers(in, s, etcd, map[string]core.Verdict{}, func(string) bool { return true }) != nil
			},
		},
		"a bootstrap whose service has failed isn't asked for again": {
			wait: timing.BootstrapQuiet,
			begin: func(s *clusterstate.State, at time.Time) {
				s.Bootstrap = &clusterstate.BootstrapRecord{Machine: "cp-3"}
				s.AddIntent(&clusterstate.Intent{Action: string(core.ActBootstrap), Owner: clusterstate.OwnerBootstrap, Machine: "cp-3", BootID: "boot", At: at, Nonce: "n", Writer: s.Writer, Outcome: clusterstate.OutcomeOK})
			},
			spoil: func(s *ops.Situation) {
				for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
					decidetest.ChangeSeen(*s, name, func(seen *core.Seen) { seen.Etcd = talos.EtcdObservation{Data: fact.No, Service: "Failed"} })
				}
			},
			over: func(in *core.Input, s *clusterstate.State, etcd core.EtcdView) bool {
				result, _ := decide.Resolve(in, s, etcd, *s.LoneIntent())
				return result != steps.ResolveWait
			},
		},
		"a machine that was asked to wipe itself isn't asked again": {
			wait: timing.Return / 2,
			begin: func(s *clusterstate.State, at time.Time) {
				s.AddIntent(&clusterstate.Intent{Action: string(core.ActResetMachine), Owner: clusterstate.OwnerOperation, Machine: "cp-3", BootID: "boot", At: at, Nonce: "n", Writer: s.Writer, Outcome: clusterstate.OutcomeOK,
					Operation: "d1"})
			},
			over: func(in *core.Input, s *clusterstate.State, etcd core.EtcdView) bool {
				result, _ := decide.Resolve(in, s, etcd, *s.LoneIntent())
				return result != steps.ResolveWait
			},
		},
		"etcd data that may be new after a mending isn't wiped again": {
			wait: timing.MendCap,
			begin: func(s *clusterstate.State, at time.Time) {
				s.Joins = map[string]*clusterstate.JoinState{"9": {Machine: "cp-3", FirstSeen: at, Step: clusterstate.JoinReset, BootID: "before", ActAt: at, Acts: 2}}
				s.AddIntent(&clusterstate.Intent{Action: string(core.ActReset), Owner: clusterstate.OwnerJoin, Machine: "cp-3", Member: "9", BootID: "before", At: at, Nonce: "n", Writer: s.Writer, Outcome: clusterstate.OutcomeOK})
			},
			spoil: func(s *ops.Situation) {
				decidetest.ChangeSeen(*s, "cp-3", func(seen *core.Seen) { seen.Etcd.MemberID = 0 })
			},
			over: func(in *core.Input, s *clusterstate.State, etcd core.EtcdView) bool {
				result, _ := decide.Resolve(in, s, etcd, *s.LoneIntent())
				return result != steps.ResolveWait
			},
		},
	} {
		for who, before := range map[string]bool{"that it saw begin": false, "that an earlier process saw begin": true} {
			t.Run(name+", "+who, func(t *testing.T) {
				s := decidetest.Restorable()
				if test.spoil != nil {
					test.spoil(&s)
				}
				clock, known := &aClock{wall: s.In.Now}, &core.KnownMoments{}
				state := &clusterstate.State{Writer: clusterstate.Writer{ID: "me", Epoch: 2}, Machines: s.Next.Machines,
					Operations: []*clusterstate.OperationState{{Digest: "d1", Name: "op", Phase: clusterstate.OperationRunning}}}
				if before {
					test.begin(state, clock.wall)
					if state.LoneIntent() != nil {
						state.LoneIntent().Writer.Epoch = 1
					}
					clock.set(5 * time.Hour)
				} else {
					aged(s.In, clock, known, state)
					test.begin(state, clock.wall)
				}
				s.In.WriterAge = new(time.Duration)
				at := func() bool {
					*s.In.WriterAge = clock.passed
					in := aged(s.In, clock, known, state)
					return test.over(in, core.CloneState(state), core.ViewEtcd(in))
				}
				require.False(t, at())
				clock.set(5 * time.Hour)
				clock.turn(test.wait - time.Second)
				require.False(t, at(), "the clock was set forward")
				clock.set(-20 * time.Hour)
				clock.turn(time.Second)
				require.True(t, at(), "so much has passed, whatever the clock says")
			})
		}
	}
}

// TestWhatPeopleAreToldOfLateIsLateByTheClockOfTheProcessThatSawItBegin: set forward, it doesn't pause what is under way; what another process saw begin
// is as old as the state says, so that nobody's limit begins anew with each agent.
func TestWhatPeopleAreToldOfLateIsLateByTheClockOfTheProcessThatSawItBegin(t *testing.T) {
	clock, known := &aClock{wall: time.Date(2026, 11, 30, 3, 0, 0, 0, time.UTC)}, &core.KnownMoments{}
	in := &core.Input{Timing: core.DefaultTiming()}
	state := &clusterstate.State{Writer: clusterstate.Writer{Epoch: 1}}
	aged(in, clock, known, state)
	op := &clusterstate.OperationState{Digest: "d1", Phase: clusterstate.OperationRunning, Step: "reboot", StepSince: clock.wall}
	state.Operations = []*clusterstate.OperationState{op}
	s := func() ops.Situation { return ops.Situation{Decision: &steps.Decision{In: in, Next: state}, Op: op} }
	aged(in, clock, known, state)
	clock.set(time.Hour)
	clock.turn(time.Minute)
	aged(in, clock, known, state)
	require.Equal(t, time.Minute, s().Since())
	state.Writer.Epoch = 3 // another was the writer in between, and this process remembers all the same
	require.Equal(t, time.Minute, func() time.Duration { aged(in, clock, known, state); return s().Since() }())
	aged(in, clock, &core.KnownMoments{}, state)
	require.Equal(t, time.Hour+time.Minute, s().Since())
}

// TestWhoTakesOverLateLooksForAsLongAsASilenceTakes: the limit of the call is over when it comes, and it has seen nothing of the silence itself.
func TestWhoTakesOverLateLooksForAsLongAsASilenceTakes(t *testing.T) {
	timing := core.DefaultTiming()
	for kind, silence := range map[core.ActionKind]time.Duration{core.ActShutdown: timing.Silent, core.ActResetMachine: timing.Wiped} {
		t.Run(string(kind), func(t *testing.T) {
			s := decidetest.Restorable()
			decidetest.SilenceMachine(s, "cp-3")
			s.In.Kubernetes, s.In.WriterAge = &core.KubernetesView{}, new(time.Duration)
			clock, known := &aClock{wall: s.In.Now}, &core.KnownMoments{}
			state := &clusterstate.State{Writer: clusterstate.Writer{ID: "me", Epoch: 2}, Machines: s.Next.Machines,
				Operations: []*clusterstate.OperationState{{Digest: "d1", Name: "op", Phase: clusterstate.OperationRunning, SilentSince: clock.wall}},
				Flights: statetest.Calling(&clusterstate.Intent{Action: string(kind), Owner: clusterstate.OwnerOperation, Machine: "cp-3", BootID: "boot", At: clock.wall, Nonce: "n", Writer: clusterstate.Writer{Epoch: 1}, Operation: "d1",
					Outcome: clusterstate.OutcomeOK, Facts: clusterstate.Facts{PowersOff: true}})}
			clock.set(time.Hour)
			at := func() steps.Resolution {
				*s.In.WriterAge = clock.passed
				in := aged(s.In, clock, known, state)
				result, _ := decide.Resolve(in, core.CloneState(state), core.ViewEtcd(in), *state.LoneIntent())
				return result
			}
			require.Equal(t, steps.ResolveWait, at())
			clock.turn(silence - time.Second)
			require.Equal(t, steps.ResolveWait, at())
			clock.turn(time.Second)
			require.Equal(t, steps.ResolveDone, at())
			s.In.Kubernetes = &core.KubernetesView{Problem: "nobody can say whether it is off"}
			require.Equal(t, steps.ResolveWait, at())
			clock.turn(timing.Patience)
			require.Equal(t, steps.ResolveTimedOut, at())
		})
	}
}

// TestACallOfAWriterWithAnotherClockIsSettledInTime: the call was begun before this process took over, whatever its writer's clock said.
func TestACallOfAWriterWithAnotherClockIsSettledInTime(t *testing.T) {
	timing := core.DefaultTiming()
	for name, test := range map[string]struct {
		action core.ActionKind
		// clock is how far the other's was from this one, since for how long this process has been the writer.
		clock, since time.Duration
		want         steps.Resolution
	}{
		"a removal, by a clock that was ahead":                     {core.ActRemoveMember, 5 * time.Hour, timing.WriterQuiet, steps.ResolveNoEffect},
		"a first config, by a clock that was ahead":                {core.ActFirstConfig, 5 * time.Hour, timing.WriterQuiet, steps.ResolveNoEffect},
		"a bootstrap, by a clock that was ahead":                   {core.ActBootstrap, 5 * time.Hour, timing.BootstrapQuiet, steps.ResolveNoEffect},
		"a bootstrap, by a clock that was ahead, a moment ago":     {core.ActBootstrap, 5 * time.Hour, timing.WriterQuiet, steps.ResolveWait},
		"a wipe, by a clock that was ahead":                        {core.ActResetMachine, 5 * time.Hour, timing.Return / 2, steps.ResolveNoEffect},
		"a wipe, by a clock that was behind, a moment ago":         {core.ActResetMachine, -5 * time.Hour, time.Minute, steps.ResolveWait},
		"a wipe, by a clock that was behind, and long ago":         {core.ActResetMachine, -5 * time.Hour, timing.Return / 2, steps.ResolveNoEffect},
		"a reboot, by a clock that was ahead, which never came":    {core.ActReboot, 5 * time.Hour, timing.Patience, steps.ResolveNoEffect},
		"a reboot, by a clock that was ahead, which may yet come":  {core.ActReboot, 5 * time.Hour, timing.Patience - time.Second, steps.ResolveWait},
		"a reboot, by a clock that was behind, which may yet come": {core.ActReboot, -5 * time.Hour, timing.Patience - time.Second, steps.ResolveWait},
	} {
		t.Run(name, func(t *testing.T) {
			s := decidetest.Restorable()
			in := s.In
			in.WriterAge = &test.since
			in.State = &clusterstate.State{Writer: clusterstate.Writer{ID: "me", Epoch: 2}, Machines: s.Next.Machines, Bootstrap: &clusterstate.BootstrapRecord{Machine: "cp-3"}}
			intent := clusterstate.Intent{Action: string(test.action), Owner: clusterstate.OwnerJoin, Machine: "cp-3", BootID: "boot", Member: "3", At: in.Now.Add(test.clock), Writer: clusterstate.Writer{ID: "other", Epoch: 1}}
			switch test.action {
			case core.ActFirstConfig:
				intent.Owner = clusterstate.OwnerFirstConfig
				intent.BootID = "print"
				decidetest.ChangeSeen(s, "cp-3", func(seen *core.Seen) { seen.Mode, seen.Fingerprint = talos.ModeMaintenance, "print" })
			case core.ActBootstrap:
				intent.Owner = clusterstate.OwnerBootstrap
				for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
					decidetest.ChangeSeen(s, name, func(seen *core.Seen) { seen.Etcd = talos.EtcdObservation{Data: fact.No, Service: "Failed"} })
				}
			case core.ActReboot, core.ActResetMachine:
				intent.Owner = clusterstate.OwnerOperation
				intent.Operation = "d1"
				in.State.Operations = []*clusterstate.OperationState{{Digest: "d1", Name: "op", Phase: clusterstate.OperationRunning}}
			}
			next := core.CloneState(in.State)
			next.AddIntent(&intent)
			got, say := decide.Resolve(in, next, core.ViewEtcd(in), *next.LoneIntent())
			require.Equal(t, test.want, got, display.Text(say))
		})
	}
}

// TestACallThatOnlyALostEtcdCouldSettleSaysTheWayOut: no operation begins over it, so that a restore must be made by command.
func TestACallThatOnlyALostEtcdCouldSettleSaysTheWayOut(t *testing.T) {
	for operation, owner := range map[string]clusterstate.Owner{"": clusterstate.OwnerJoin, "d1": clusterstate.OwnerOperation} {
		s := decidetest.Restorable()
		decidetest.SilenceMachine(s, "cp-1", "cp-2", "cp-3")
		s.In.State.Operations = []*clusterstate.OperationState{{Digest: "d1", Name: "op", Phase: clusterstate.OperationRunning}}
		next := core.CloneState(s.In.State)
		next.AddIntent(&clusterstate.Intent{Action: string(core.ActRemoveMember), Machine: "cp-3", Member: "3", Owner: owner, Operation: operation, At: s.In.Now})
		_, say := decide.Resolve(s.In, next, s.Etcd, *next.LoneIntent())
		require.Contains(t, display.Text(say), "etcd has not returned a member list since")
		require.NotContains(t, display.Text(say), "recover-cluster")
		next.LoneIntent().At = s.In.Now.Add(-s.In.Timing.Return)
		got, say := decide.Resolve(s.In, next, s.Etcd, *next.LoneIntent())
		require.Equal(t, steps.ResolveWait, got)
		require.Contains(t, display.Text(say), "ichor restore --recover-cluster")
	}
}

// TestAWindowIsOpenByBothClocks: a state that was written by a clock that was ahead stood still in a window of the night until the day had caught
// up with it, and machines were rebooted for hours outside of it.
func TestAWindowIsOpenByBothClocks(t *testing.T) {
	night := time.Date(2026, 11, 30, 2, 30, 0, 0, time.UTC)
	for name, test := range map[string]struct {
		now, latest time.Time
		open        bool
		says        string
	}{
		"both in it":                      {night, night.Add(-time.Minute), true, ""},
		"both out of it":                  {night.Add(10 * time.Hour), night, false, "the next opens at 2026-12-01 02:00Z"},
		"a writer was ahead, in a window": {night.Add(-10 * time.Hour), night, false, "the local clock is 10h0m0s behind that"},
		"a writer was ahead, out of it":   {night, night.Add(10 * time.Hour), false, "ichor state accept prod"},
		"a writer was ahead by a little":  {night.Add(-31 * time.Minute), night, false, "the next opens at 2026-11-30 02:00Z"},
		"it was set back a little":        {night.Add(20 * time.Minute), night.Add(40 * time.Minute), false, "the next opens at 2026-12-01 02:00Z"},
	} {
		t.Run(name, func(t *testing.T) {
			in := decidetest.Restorable().In
			in.Now, in.Cluster.Object.Spec.Rollout.Windows = test.now, []schema.Window{{Schedule: "0 2 * * *", Duration: schema.Duration(time.Hour)}}
			open, next := in.WindowOpen(&clusterstate.State{Latest: test.latest})
			require.Equal(t, test.open, open)
			require.Contains(t, display.Text(next), test.says)
		})
	}
}
