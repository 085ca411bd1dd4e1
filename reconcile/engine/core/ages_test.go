package core

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/support/statetest"
)

// agingState is a state that one process has known since it was empty.
type agingState struct {
	clusterstate.State
	known KnownMoments
	now   statefile.Instant
}

func newAgingState() *agingState {
	s := &agingState{now: statefile.Instant{Wall: time.Date(2026, 11, 30, 3, 0, 0, 0, time.UTC)}}
	s.after(0)
	return s
}

// after returns the input of a pass that follows one at the present time.
func (s *agingState) after(passed time.Duration) *Input {
	s.known.Update(&s.State, s.now)
	s.now = statefile.Instant{Monotonic: s.now.Monotonic + passed, Boot: s.now.Boot + passed, Wall: s.now.Wall.Add(passed)}
	in := &Input{Now: s.now.Wall}
	in.SetAges(s.known.Update(&s.State, s.now))
	return in
}

func TestElapsed_CoversEveryTimestamp(t *testing.T) {
	for name, stamp := range map[string]func(*clusterstate.State, time.Time){
		"in a map": func(s *clusterstate.State, at time.Time) {
			s.Machines = map[string]*clusterstate.MachineState{"w-1": {FirstApproved: at}}
		},
		"in a list": func(s *clusterstate.State, at time.Time) {
			s.Cordons = []clusterstate.LeftCordon{{Evacuation: clusterstate.Evacuation{Since: at}}}
		},
		"behind a pointer": func(s *clusterstate.State, at time.Time) { s.Lock = &clusterstate.Lock{Since: at} },
	} {
		s := newAgingState()
		at := s.now.Wall
		stamp(&s.State, at)
		s.now.Wall = at.Add(5 * time.Hour)
		in := s.after(time.Minute)
		require.Equal(t, time.Minute, in.Elapsed(at), name)
		require.Equal(t, time.Minute, in.ElapsedAtLeast(at), name)
	}
}

func TestElapsed_KeepsTheAgeOfACopy(t *testing.T) {
	s := newAgingState()
	at := s.now.Wall
	s.Lock = &clusterstate.Lock{Since: at}
	s.after(time.Minute)
	s.Flights = statetest.RollingOut(&clusterstate.RolloutState{Since: at})
	require.Equal(t, 2*time.Minute, s.after(time.Minute).Elapsed(at))
}

// While the clock is behind the state, all operations are stamped with the state's latest time.
func TestElapsed_RestartsForARepeatedTimestamp(t *testing.T) {
	s := newAgingState()
	s.Latest = s.now.Wall.Add(time.Hour)
	s.after(30 * time.Minute)
	s.Operations = []*clusterstate.OperationState{{StepSince: s.Latest}}
	require.Equal(t, time.Minute, s.after(time.Minute).ElapsedAtLeast(s.Latest))
	statetest.SetSince(&s.Ready, s.Latest)
	require.Equal(t, 2*time.Minute, s.after(time.Minute).ElapsedAtLeast(s.Latest))
}
