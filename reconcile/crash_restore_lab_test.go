//go:build !unit

package reconcile

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/support/crashmatrix"
	"ichor.maesh.dev/test/support/decidetest"
)

// oneIn is of how many points one is drawn in CI.
const oneIn = 12

// perils is a restore whose agents are killed.
type perils struct {
	name                   string
	controlPlanes, workers int
	// full: all are wiped, for etcd has lost its quorum.
	full bool
	// hosted: agents run on a control plane; where all are wiped, on the one that still has its data. Its wipe comes last, and they end with it.
	hosted bool
}

func everyPeril() []perils {
	return []perils{
		{name: "gentle, 3 control planes, the agent outside", controlPlanes: 3, workers: 1},
		{name: "gentle, 3 control planes, the agent on one", controlPlanes: 3, hosted: true},
		{name: "full, 3 control planes, the agent outside", controlPlanes: 3, full: true},
		{name: "full, 3 control planes, the agent on the one that has its data", controlPlanes: 3, full: true, hosted: true},
		{name: "full, 1 control plane, the agent outside", controlPlanes: 1, full: true},
		{name: "gentle, 5 control planes, the agent outside", controlPlanes: 5},
		{name: "full, 5 control planes, the agent outside", controlPlanes: 5, full: true},
	}
}

// TestAnAgentKilledAtEveryPointOfARestore kills each agent at the first point that none was killed at before: every write of the state, of
// the marker and of the pinned copy, and every call to a machine or to Kubernetes, before its effect and after it. A new agent goes on each
// time. The points are not listed anywhere: they are met. Restores follow one another until one meets nothing new. An ordinary run makes one
// restore of each kind and takes a sample of the points.
func TestAnAgentKilledAtEveryPointOfARestore(t *testing.T) {
	t.Parallel()
	for _, p := range everyPeril() {
		t.Run(p.name, func(t *testing.T) {
			t.Parallel()
			onModel(t, p.controlPlanes, p.workers, p.atEveryPoint)
		})
	}
}

func (p perils) atEveryPoint(t *testing.T, inner *lab) {
	l := newRestoreLab(inner)
	l.patient = true
	met := map[string]bool{}
	dies := crashmatrix.Of(t, "agent's restore, "+p.name, labWorld()).Once(met, oneIn, 1)
	for round, before := 0, 0; round == 0 || crashmatrix.Full() && len(met) > before; round++ {
		require.Less(t, round, 12, "it never ends: %v", met)
		before = len(met)
		p.restoreOnce(l, fmt.Sprint("restore-", round), dies)
	}
	p.metWhatMatters(t, met)
	require.Greater(t, len(met), 60)
}

// restoreOnce runs one restore with agents that die at the chosen points, and with the machine that they run on.
func (p perils) restoreOnce(l *restoreLab, name string, dies func(string) bool) {
	l.t.Helper()
	l.nodeName = ""
	m := l.moment()
	if p.hosted {
		l.nodeName = p.host(l)
	}
	if p.full {
		for _, cp := range l.controlPlanes()[(p.controlPlanes-1)/2:] {
			if cp != "cp-1" {
				l.loseData(cp)
			}
		}
		if p.controlPlanes > 1 {
			l.quorumless("cp-1")
		}
	}
	since := l.tally(mutations()...)
	l.restores(name, m, accepting)
	for n := 1; ; n++ {
		require.Less(l.t, n, 400, "it never ends")
		l.agents++
		dead, at := l.runUntilKilled(l.config(fmt.Sprintf("agent-%d", l.agents)), l.untilWhole(name), func(point string) bool {
			point = strings.ReplaceAll(point, name, "restore")
			under := p.full && l.nodeName != "" && strings.HasPrefix(point, "after restore's Reset "+l.nodeName)
			return dies(point) || under
		})
		if !dead {
			break
		}
		l.t.Logf("agent %d of %s was killed %s", n, name, at)
		if p.full && p.hosted && since()["Reset"][l.nodeName] > 0 {
			l.nodeName = l.target()
		}
	}
	report := l.agent(l.untilWhole(name))
	l.cameBack(report, name, m)
	p.tookOnce(l, since())
	l.begunOnce(l.operation(report, name).Digest)
}

// host is the control plane that agents run on.
func (p perils) host(l *restoreLab) string {
	if p.full {
		return "cp-1"
	}
	return l.follower()
}

// untilWhole waits until a restore is whole. An agent that died may leave a call behind of which nobody can know whether it was sent: it is
// waited for as if it had been, for as much as ten minutes, and those are turned.
func (l *restoreLab) untilWhole(name string) func(Report) bool {
	said, since := "", time.Now()
	return func(r Report) bool {
		for _, c := range r.Clusters {
			op := decidetest.OperationNamed(c.State, name)
			switch {
			case op == nil:
			case display.Text(op.Message) != said:
				said, since = display.Text(op.Message), time.Now()
			case l.model == nil && waitsForTime(said) && time.Since(since) > 3*time.Second:
				since = time.Now()
				l.turn(recovery.DefaultTiming().Again/4 + time.Second)
			}
		}
		return whole(name)(r)
	}
}

// waitsForTime says whether what an operation says is that it waits for minutes that nothing but the clock brings.
func waitsForTime(said string) bool {
	waits := []string{" was asked to ", " to wipe its ", "waiting for the kubelet on ", " is rebooting to rejoin", "cp-1 is member"}
	return slices.ContainsFunc(waits, func(part string) bool { return strings.Contains(said, part) })
}

// tookOnce is what the machines must have taken in one restore, however many agents died in it.
func (p perils) tookOnce(l *restoreLab, took map[string]map[string]int) {
	l.t.Helper()
	require.Equal(l.t, map[string]int{l.target(): 1}, took["Bootstrap"], "one recovery")
	for machine, times := range took["Reset"] {
		require.Equal(l.t, 1, times, "%s was wiped", machine)
	}
	for machine, times := range took["EtcdLeaveCluster"] {
		require.Equal(l.t, 1, times, "%s left", machine)
	}
	for machine, times := range took["Reboot"] {
		require.Equal(l.t, 1, times, "%s was rebooted", machine)
	}
	if !p.full {
		require.Len(l.t, took["Reset"], 1)
		require.Len(l.t, took["EtcdLeaveCluster"], p.controlPlanes-1)
	}
	require.Empty(l.t, took["ApplyConfiguration"])
	require.Empty(l.t, took["Shutdown"])
}

// begunOnce is that an operation was accepted, begun and completed once.
func (l *restoreLab) begunOnce(digest string) {
	l.t.Helper()
	counts := map[string]int{}
	for _, e := range l.events() {
		if e.Operation == digest {
			counts[e.Action]++
		}
	}
	for _, action := range []string{"OperationAccepted", "OperationStarted", "Operation" + string(clusterstate.OperationCompleted)} {
		require.Equal(l.t, 1, counts[action], "%s: %v", action, counts)
	}
}

// metWhatMatters is that the points are those of a restore: a run that met none of them would prove nothing.
func (p perils) metWhatMatters(t *testing.T, met map[string]bool) {
	points := []string{"after pinned copy", "before marker made", "after marker made", "before marker intent upload", "before restore's UploadSnapshot", "after restore's UploadSnapshot",
		"after restore's RecoverEtcd", "before marker outcome ", "before marker enters joining", "before restore's EtcdSnapshot", "after marker enters done", "before state OperationCompleted",
		"after restore's Reset"}
	if !p.full {
		points = append(points, "after marker intent leave", "after restore's LeaveEtcd", "before restore's Reboot")
	}
	for _, point := range points {
		found := false
		for at := range met {
			found = found || strings.HasPrefix(at, point)
		}
		require.True(t, found, "%s was not met, but %v", point, met)
	}
}
