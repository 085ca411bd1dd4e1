//go:build !unit

package reconcile

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/support/crashmatrix"
	"ichor.maesh.dev/test/support/decidetest"
	"ichor.maesh.dev/test/support/fleettest"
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

// TestAnAgentKilledAtEveryPointOfAnOperation kills each agent at the first point that none was killed at before, from the file in Git to
// the end of the reboot that it asks for: every write of the state, the object that is made once, and every call on a connection to a
// machine, before its effect and after it. A new agent goes on each time. Operations follow one another until one meets nothing new; in an
// ordinary run there are few, whose agents die at one point in three.
func TestAnAgentKilledAtEveryPointOfAnOperation(t *testing.T) {
	t.Parallel()
	onModel(t, 1, 1, func(t *testing.T, l *lab) {
		l.run(l.config("bring-up"), allReady)
		met := map[string]bool{}
		reboots := 0
		dies := crashmatrix.Of(t, "agent's reboot", labWorld()).Once(met, 3, 1, "after state Intent reboot w-1", "after Reboot w-1")
		// An ordinary run has one whose call is not sent, one that dies after its call, and one that meets what comes then.
		more := func(before int) bool {
			if crashmatrix.Full() {
				return len(met) > before
			}
			return reboots < 3
		}
		for before := -1; more(before); {
			require.Less(t, reboots, 12, "it never ends: %v", met)
			before = len(met)
			name := fmt.Sprintf("reboot-%d", reboots)
			l.push(name, "ichor-operation@prod", fleettest.NodeAction("w-1", l.uuid("w-1"), "reboot"))
			l.crashAtNewPoints(name, dies)
			reboots++
			require.Equal(t, reboots, l.accepted("Reboot")["w-1"], "after %s", name)
		}
		for _, point := range []string{"before state OperationAccepted", "after state OperationAccepted", "before begin reboot-", "after begin reboot-",
			"after state Intent reboot w-1", "before Reboot w-1", "after Reboot w-1", "before state Outcome reboot w-1", "after state OperationStep",
			"before state OperationCompleted", "after state OperationCompleted"} {
			found := false
			for at := range met {
				found = found || strings.Contains(at, strings.TrimPrefix(strings.TrimPrefix(point, "before "), "after ")) && strings.HasPrefix(at, strings.Fields(point)[0])
			}
			require.True(t, found, "%s was not met, but %v", point, met)
		}
		acceptedOnce(l.t, l.events())
	})
}

// crashAtNewPoints runs agents, each of which dies at the first point that isn't in met yet, until the operation is over. A reboot is
// repeated only once, so no second agent of one operation dies between the intent and the call.
func (l *lab) crashAtNewPoints(name string, dies func(string) bool) {
	l.t.Helper()
	unsent := func(at string) bool { return at == "after state Intent reboot w-1" || at == "before Reboot w-1" }
	repeats := false
	for n := 1; ; n++ {
		require.Less(l.t, n, 200, "it never ends")
		config := l.config(fmt.Sprintf("%s-agent-%d", name, n))
		killed, at := l.runUntilKilled(config, func(r Report) bool { return over(r, name) && allReady(r) },
			anyName(func(at string) bool { return !(repeats && unsent(at)) && dies(at) }, name))
		if !killed {
			return
		}
		l.t.Logf("agent %d of %s was killed %s", n, name, at)
		repeats = repeats || unsent(at)
	}
}

// anyName takes the points of one operation for those of any.
func anyName(dies func(string) bool, name string) func(string) bool {
	return func(point string) bool { return dies(strings.ReplaceAll(point, name, "reboot-")) }
}

// over says whether an operation has ended.
func over(r Report, name string) bool {
	for _, c := range r.Clusters {
		if op := decidetest.OperationNamed(c.State, name); op != nil && op.Phase.Over() {
			return true
		}
	}
	return false
}

// TestAnAgentKilledAtEveryPointOfARemoval kills each agent at the first point that none was killed at before, from the file in Git to the
// deletion of the Node: a control plane leaves etcd, is wiped, and is asked for each once.
func TestAnAgentKilledAtEveryPointOfARemoval(t *testing.T) {
	t.Parallel()
	onModel(t, 3, 1, func(t *testing.T, l *lab) {
		l.run(l.config("bring-up"), allReady)
		lowerCount(l, 1)
		l.push("remove-cp-3", "ichor-override@prod", fleettest.NodeAction("cp-3", l.uuid("cp-3"), "remove")+"    confirm: cp-3\n    then: reboot\n")
		l.killedAtEachPoint("remove", "remove-cp-3", clusterstate.OperationCompleted, []string{"after state Intent remove-member cp-3", "after state Intent reset-machine cp-3", "before Reset cp-3"},
			"after RemoveMember cp-1", "after Reset cp-3", "after DeleteNode cp-3", "after Cordon cp-3")
		require.Equal(t, 1, l.accepted("Reset")["cp-3"])
		require.Empty(t, l.cordonedNodes())
	})
}

// TestAnAgentKilledAtEveryPointOfAShutdown does the same with a shutdown.
func TestAnAgentKilledAtEveryPointOfAShutdown(t *testing.T) {
	t.Parallel()
	onModel(t, 1, 2, func(t *testing.T, l *lab) {
		l.run(l.config("bring-up"), allReady)
		l.push("stop", "ichor-operation@prod", fleettest.NodeAction("w-1", l.uuid("w-1"), "shutdown"))
		l.killedAtEachPoint("shutdown", "stop", clusterstate.OperationShutDown, []string{"after state Intent shutdown w-1", "before Shutdown w-1"}, "after Shutdown w-1",
			"before state Resolved shutdown w-1")
		l.await(func() bool { return !l.farm.Node("w-1").Powered() })
		l.farm.Node("w-1").PowerOn()
		l.comes("stop", clusterstate.OperationCompleted)
		require.Equal(t, map[string]int{"w-1": 1}, l.accepted("Shutdown"))
	})
}

// killedAtEachPoint kills agents until the operation is in a phase: each at the first point that none was killed at before, in an ordinary
// run at one in four. Not at those after which nobody can know whether the call was sent, which the modelled machines have. The points in
// must have been among them.
func (l *lab) killedAtEachPoint(procedure, name string, phase clusterstate.OperationPhase, unknowable []string, must ...string) {
	l.t.Helper()
	seen := map[string]bool{}
	for _, point := range unknowable {
		seen[point] = true
	}
	dies := crashmatrix.Of(l.t, "agent's "+procedure, labWorld()).Once(seen, 4, 1, must...)
	for n := 1; ; n++ {
		require.Less(l.t, n, 200, "it never ends: %v", seen)
		config := l.config(fmt.Sprintf("%s-agent-%d", name, n))
		config.Timing.Patience, config.Timing.Return = 4*ample, 4*ample // however busy the host: what is tried here is not how long things may take
		killed, at := l.runUntilKilled(config, inPhase(name, phase), dies)
		if !killed {
			break
		}
		l.t.Logf("agent %d was killed %s", n, at)
	}
	for _, point := range must {
		found := false
		for at := range seen {
			found = found || strings.HasPrefix(at, point) // a write bears the events that went with it
		}
		require.True(l.t, found, "%s was not met, but %v", point, seen)
	}
}
