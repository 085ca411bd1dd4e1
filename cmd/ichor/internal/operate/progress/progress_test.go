package progress

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	clocktesting "k8s.io/utils/clock/testing"

	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/clusterstate"
)

var noon = time.Date(2026, 11, 29, 12, 0, 0, 0, time.UTC)

// stopped returns a display that only the test refreshes.
func stopped(size func() (int, int), color bool) (*Display, *strings.Builder, *clocktesting.FakePassiveClock) {
	out, clock := &strings.Builder{}, clocktesting.NewFakePassiveClock(noon)
	d := Start(out, Options{Clock: clock, Size: size, Color: color})
	d.stop()
	return d, out, clock
}

// visible interprets the output as a terminal would, and fails on a sequence that a display must not send.
func visible(t *testing.T, output string) (lines []string) {
	token := regexp.MustCompile(`\r\x1b\[(\d+)A\x1b\[J|\x1b\[\?7[lh]|\n|[^\x00-\x1f\x7f-\x9f]+`)
	require.Empty(t, token.ReplaceAllString(output, ""))
	line := ""
	for _, match := range token.FindAllStringSubmatch(output, -1) {
		switch up := 0; {
		case match[1] != "":
			_, _ = fmt.Sscan(match[1], &up)
			lines = lines[:len(lines)-up]
		case match[0] == "\n":
			lines, line = append(lines, line), ""
		case match[0][0] != 0x1b:
			line += match[0]
		}
	}
	return lines
}

func TestDisplay_UpdatesInPlace(t *testing.T) {
	d, out, clock := stopped(func() (int, int) { return 60, 6 }, false)
	d.Show(Frame{Rows: []Row{{Subject: "cp-1", Step: "draining"}}, Total: 4, Label: "machines Ready"})
	clock.SetTime(noon.Add(75 * time.Second))
	fmt.Fprintln(d, "a warning")
	d.Show(Frame{Rows: []Row{{Subject: "cp-1", Step: strings.Repeat("long ", 20)}, {Subject: "w-1", Step: "booting"}, {Subject: "w-2"}}, Done: 1, Total: 4, Label: "machines Ready"},
		Event{Text: "cp-2 is Ready"})
	require.Equal(t, []string{"a warning", "✓ cp-2 is Ready", "  cp-1   1m15s  long long long long long long long long lo…", "  w-1       0s  booting", "  and 1 more",
		"  [######------------------] 1 of 4 machines Ready, 1m15s"}, visible(t, out.String()))
	d.Close()
	require.Equal(t, []string{"a warning", "✓ cp-2 is Ready"}, visible(t, out.String()))
}

func TestDisplay_TextCannotMoveTheCursor(t *testing.T) {
	const hostile = "a\x1b[2J\r\n\b\u009b1Ab"
	d, out, _ := stopped(func() (int, int) { return 200, 50 }, false)
	d.Show(Frame{Rows: []Row{{Subject: hostile, Step: "waiting", Detail: hostile}}, Total: 1, Label: hostile}, Event{hostile, Failed})
	require.Len(t, visible(t, out.String()), 4)
}

func TestDisplay_RemindsAPipeLessAndLessOften(t *testing.T) {
	d, out, clock := stopped(nil, true)
	d.Show(Frame{Rows: []Row{{"w-1", "draining", "a budget blocks db-0", TimesOut(noon.Add(10 * time.Minute))}, {Subject: "w-2"}}, Total: 2}, Event{Text: "cp-1 is Ready"})
	for minute := range 8 {
		clock.SetTime(noon.Add(time.Duration(minute) * time.Minute))
		d.Refresh()
	}
	require.Equal(t, `12:00:00 cp-1 is Ready
12:02:00 w-1: still draining after 2m0s (times out in 8m0s): a budget blocks db-0 (and 1 other in flight)
12:06:00 w-1: still draining after 6m0s (times out in 4m0s): a budget blocks db-0 (and 1 other in flight)
`, out.String())
}

func TestTracker_ReportsOnlyWhatTheStatusShows(t *testing.T) {
	var tracker Tracker
	observe := func(after time.Duration, m status.MachineStatus, problems ...status.Problem) string {
		m.Name, m.Managed, m.TalosVersion, m.Ready = "w-1", true, "v1.13.6", m.Reason == "Ready"
		frame, events := tracker.Observe(status.ClusterStatus{Name: "prod", Ready: true, Machines: []status.MachineStatus{m}, Problems: problems}, noon.Add(after), time.Time{})
		rows := []string{}
		for _, row := range frame.Rows {
			rows = append(rows, "{"+row.Subject+" "+row.Step+" "+row.Detail+"}")
		}
		return fmt.Sprint(rows, events)
	}
	upgrading := status.MachineStatus{Reason: "Upgrading"}
	upgrading.Work.Step, upgrading.Work.Goal, upgrading.Work.Talos = "draining", status.GoalTalos, "v1.13.6"
	down := status.MachineStatus{Reason: "Unreachable", Message: "w-1 is unreachable"}
	fault := status.Problem{ID: "a", Title: "w-1 is unreachable", Reason: "Unreachable", Severity: reason.Fault, Machines: []string{"w-1"}}

	require.Equal(t, "[{w-1 draining }] []", observe(0, upgrading))
	require.Equal(t, "[{w-1 starting w-1 does not respond yet}] []", observe(time.Second, down))
	require.Equal(t, "[] [{w-1 is unreachable (Unreachable) 1}]", observe(2*time.Second, down, fault))
	require.Equal(t, "[] []", observe(3*time.Second, down, fault))
	require.Equal(t, "[] [{w-1 is Ready again, and runs Talos v1.13.6 (1m0s) 2}]", observe(time.Minute, status.MachineStatus{Reason: "Ready"}))
	require.Equal(t, "[] []", observe(time.Hour, status.MachineStatus{Reason: "Ready"}))

	observe(time.Hour, upgrading)
	require.Equal(t, "[] [{w-1 is Ready with Talos v1.13.6 (0s) 0}]", observe(time.Hour, status.MachineStatus{Reason: "Ready"}))
	require.Equal(t, "[] [{etcd is full (EtcdNoSpace) 1}]", observe(time.Hour, status.MachineStatus{Reason: "EtcdNoSpace"},
		status.Problem{Title: "etcd is full", Reason: "EtcdNoSpace", Severity: reason.Critical}), "the machine is not starting")

	upgrading.Work.Talos = "v1.14.1"
	observe(time.Hour, upgrading)
	require.Equal(t, "[] [{w-1 was not upgraded to Talos v1.14.1; it is Ready with v1.13.6 (1h0m0s) 2}]", observe(2*time.Hour, status.MachineStatus{Reason: "Ready"}))
}

func TestTracker_NamesEachEndOfAnOperation(t *testing.T) {
	var tracker Tracker
	observe := func(phase string) string {
		op := status.OperationStatus{Name: "a", Digest: "d", Action: "reboot", Target: "w-1", Phase: phase}
		_, events := tracker.Observe(status.ClusterStatus{Name: "prod", Ready: true, Operations: []status.OperationStatus{op}}, noon, time.Time{})
		return fmt.Sprint(events)
	}
	require.Equal(t, "[]", observe("Running"))
	require.Equal(t, "[{reboot w-1: Paused 1}]", observe("Paused"))
	require.Equal(t, "[]", observe("Paused"))
	require.Equal(t, "[{reboot w-1: Cancelled 1}]", observe("Cancelled"))
}

func TestTracker_TellsAFollowerOfOlderFaults(t *testing.T) {
	c := status.ClusterStatus{Name: "prod", Problems: []status.Problem{{Title: "cp-1 is down", Reason: "Down", Severity: reason.Fault}}}
	_, events := (&Tracker{Only: []string{"d"}}).Observe(c, noon, time.Time{})
	require.Equal(t, []Event{{"cp-1 is down (Down)", Failed}}, events)
}

func TestTracker_SaysOnceThatNoAgentRuns(t *testing.T) {
	tracker := Tracker{Only: []string{"d"}}
	c := status.ClusterStatus{Name: "prod", Operations: []status.OperationStatus{{Digest: "d", Phase: "Running"}},
		Freshness: &status.Freshness{Problem: "no agent is running"}}
	_, events := tracker.Observe(c, noon, time.Time{})
	require.Equal(t, []Event{{"no agent is running", Failed}}, events)
	_, events = tracker.Observe(c, noon, time.Time{})
	require.Empty(t, events)
}

func TestTracker_ShowsNoFullBarBeforeTheWork(t *testing.T) {
	c := status.ClusterStatus{Name: "prod", Ready: true, Machines: []status.MachineStatus{{Name: "a", Reason: "Ready", Ready: true}, {Name: "b", Reason: "Ready", Ready: true}}}
	frame, _ := new(Tracker).Observe(c, noon, time.Time{})
	require.Zero(t, frame.Total)

	var tracker Tracker
	c.Machines = append(c.Machines, status.MachineStatus{Name: "c"})
	c.Machines[1].Ready = false
	frame, _ = tracker.Observe(c, noon, time.Time{})
	require.Equal(t, []int{0, 2}, []int{frame.Done, frame.Total}, "the change does not concern a")
	c.Machines[1].Ready = true
	frame, _ = tracker.Observe(c, noon, time.Time{})
	require.Equal(t, []int{1, 2}, []int{frame.Done, frame.Total})
}

func TestDisplay_SoonTellsAPipeWhatARunWaitsFor(t *testing.T) {
	pending := status.ClusterStatus{Name: "prod", Ready: true}
	pending.Sync.Result = clusterstate.ResultPending
	pending.Sync.Message = "the manifests are not synced"
	for why, only := range map[string][]string{pending.Sync.Message: nil, "the operation has not been accepted yet": {"digest"}} {
		d, out, clock := stopped(nil, true)
		NewClusterDisplay(d, clock, Tracker{Only: only}).Observe(pending, time.Time{})
		clock.SetTime(noon.Add(firstWaitReminder))
		d.Refresh()
		require.Equal(t, "12:00:15 prod: still waiting after 15s: "+why+"\n", out.String())
	}
}

func TestDisplay_GivesACauseOnceAndInFull(t *testing.T) {
	const cause = "waiting for the workloads of cp-1 to recover from its change: StatefulSet default/db lacks 1 of its replicas; Deployment shop/web has no pod"
	d, out, clock := stopped(func() (int, int) { return 80, 24 }, false)
	limit := TimesOut(noon.Add(10 * time.Minute))
	d.Show(Frame{Rows: []Row{{"cp-1", "checking its workloads", cause, limit}, {"w-1", "checking its workloads", cause, Limit{}}}})
	require.Equal(t, []string{"  cp-1      0s  checking its workloads", "  w-1       0s  checking its workloads"}, visible(t, out.String()))

	clock.SetTime(noon.Add(3*time.Minute + 53*time.Second))
	d.Refresh()
	require.Equal(t, []string{
		"… waiting for the workloads of cp-1 to recover from its change: StatefulSet",
		"  default/db lacks 1 of its replicas; Deployment shop/web has no pod",
		"  cp-1   3m53s  checking its workloads (times out in 6m7s)",
		"  w-1    3m53s  checking its workloads"}, visible(t, out.String()))

	clock.SetTime(noon.Add(11 * time.Minute))
	d.Refresh()
	require.NotContains(t, strings.Join(visible(t, out.String()), "\n"), "times out")
}

func TestDisplay_FitsAnyScreen(t *testing.T) {
	var frame Frame
	for n := range 30 {
		frame.Rows = append(frame.Rows, Row{fmt.Sprint("w-", n), stepWaiting, strings.Repeat("x", 40*n) + " end", GivesUp(noon.Add(time.Hour))})
	}
	frame.Total = 30
	for _, size := range [][2]int{{1, 1}, {4, 5}, {40, 8}, {80, 24}, {200, 60}} {
		d, out, _ := stopped(func() (int, int) { return size[0], size[1] }, false)
		d.Show(frame)
		lines := visible(t, out.String())
		require.Less(t, len(lines), max(size[1], 4), size)
		for _, line := range lines {
			require.True(t, size[0] < 40 || len([]rune(line)) < size[0], line)
		}
	}
}

func TestTracker_NamesTheMachineThatHoldsTheCluster(t *testing.T) {
	c := status.ClusterStatus{Name: "prod", Reason: "MachinesNotReady", Message: "2 of 2 machines are waiting or unhealthy",
		Machines: []status.MachineStatus{
			{Name: "cp-1", Managed: true, Reason: "ChangePending", Message: "the config of cp-1 differs from Git"},
			{Name: "w-1", Managed: true, Reason: "Unreachable", Message: "cannot reach w-1"}},
		Problems: []status.Problem{{Reason: "Unreachable", Severity: reason.Fault, Machines: []string{"w-1"}}}}
	frame, _ := new(Tracker).Observe(c, noon, noon.Add(time.Minute))
	require.Equal(t, []Row{{"prod", stepWaiting, "cannot reach w-1", GivesUp(noon.Add(time.Minute))}}, frame.Rows)
}
