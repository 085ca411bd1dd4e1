package reconcile

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/testing/crashmatrix"
)

// TestAnAgentKilledAtEveryPointOfABringUp kills each agent at the first point that none was killed at before: every write of the
// state and every call on a connection to a machine, before its effect and after it, from an empty start to Ready. The points are
// not listed anywhere: they are met. A new agent goes on each time.
//
// A point after a kill is met only in another bring-up (the outcome of a call whose agent died right after it), so there are as
// many bring-ups as it takes to meet nothing new. An ordinary run has one, and kills at a sample.
func TestAnAgentKilledAtEveryPointOfABringUp(t *testing.T) {
	t.Parallel()
	met := map[string]bool{}
	must := []string{"before Bootstrap cp-1", "after Bootstrap cp-1", "after state Intent bootstrap cp-1", "after ApplyConfig cp-3", "before state created", "after state created"}
	dies := crashmatrix.Of(t, "agent's bring-up", labWorld()).Once(met, 3, 1, must...)
	for round := 1; ; round++ {
		require.Less(t, round, 10, "it never ends: %v", met)
		before := len(met)
		t.Run(fmt.Sprintf("bring-up %d", round), func(t *testing.T) { crashAtNewPoints(t, dies) })
		if t.Failed() || len(met) == before || !crashmatrix.Full() {
			break
		}
	}
	require.Greater(t, len(met), 30)
	if crashmatrix.Full() {
		must = append(must, "before state Outcome bootstrap cp-1", "after state Outcome bootstrap cp-1")
	}
	for _, point := range must {
		require.True(t, met[point], "%s was not met, but %v", point, met)
	}
}

// crashAtNewPoints brings a cluster up with agents each of which dies at the first point at which it is to.
func crashAtNewPoints(t *testing.T, dies func(string) bool) {
	onModel(t, 3, 0, func(t *testing.T, l *lab) {
		for n := 1; ; n++ {
			require.Less(t, n, 300, "it never ends")
			killed, at := l.runUntilKilled(l.config(fmt.Sprintf("agent-%d", n)), allReady, dies)
			if !killed {
				break
			}
			t.Logf("agent %d was killed %s", n, at)
		}
		l.oneEtcdOfThree()
	})
}

// TestAnAgentKilledOncePerBringUp kills one agent a bring-up, at the points around the call that must never be made twice; in the
// full matrix on the model at every point that is met.
func TestAnAgentKilledOncePerBringUp(t *testing.T) {
	t.Parallel()
	points := []string{"after state Intent bootstrap cp-1", "after Bootstrap cp-1"}
	if crashmatrix.Full() && !*simulate {
		points = everyPoint(t)
	}
	for _, point := range points {
		t.Run(point, func(t *testing.T) {
			onModel(t, 3, 0, func(t *testing.T, l *lab) {
				killed, _ := l.runUntilKilled(l.config("agent-1"), allReady, func(at string) bool { return at == point })
				require.True(t, killed)
				killed, _ = l.runUntilKilled(l.config("agent-2"), allReady, nil)
				require.False(t, killed)
				l.oneEtcdOfThree()
			})
		})
	}
}

// everyPoint meets every point of an undisturbed bring-up.
func everyPoint(t *testing.T) (points []string) {
	onModel(t, 3, 0, func(t *testing.T, l *lab) {
		met := map[string]bool{}
		l.runUntilKilled(l.config("agent-1"), allReady, func(point string) bool {
			if !met[point] {
				met[point] = true
				points = append(points, point)
			}
			return false
		})
	})
	return points
}

// oneEtcdOfThree is what every bring-up must end with: one etcd of three joined members, and one accepted Bootstrap.
func (l *lab) oneEtcdOfThree() {
	l.t.Helper()
	total := 0
	for _, n := range l.accepted("Bootstrap") {
		total += n
	}
	require.Equal(l.t, 1, total, "%v", l.accepted("Bootstrap"))
	for name, n := range l.accepted("ApplyConfiguration") {
		require.Equal(l.t, 1, n, "%s took a config more than once", name)
	}
	l.oneEtcdOf("cp-1", "cp-2", "cp-3")
	l.promisesKept()
}

func TestBringUp(t *testing.T) {
	t.Parallel()
	onModel(t, 3, 1, func(t *testing.T, l *lab) {
		t.Cleanup(l.promisesKept)
		report := l.run(l.config("agent-1"), allReady)
		require.True(t, allReady(report), "%+v", report.Problems())
		require.Equal(t, map[string]int{"cp-1": 1}, l.accepted("Bootstrap"))
		require.Equal(t, map[string]int{"cp-1": 1, "cp-2": 1, "cp-3": 1, "w-1": 1}, l.accepted("ApplyConfiguration"))
	})
}
