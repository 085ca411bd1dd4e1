package announce

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
)

// bench is a state that a test changes. The real assessment and history are derived from it.
type bench struct {
	t       *testing.T
	now     time.Time
	state   *clusterstate.State
	history []clusterstate.HistoryEntry
	notices *clusterstate.Notices
	blocked bool
	// suspects may be nil.
	suspects *statefile.Suspects
}

func newBench(t *testing.T) *bench {
	b := &bench{t: t, now: time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)}
	b.state = &clusterstate.State{
		Cluster: clusterstate.ClusterIdentity{Name: "prod"}, Revision: clusterstate.RevisionState{Applied: "first"}, Writer: clusterstate.Writer{Since: b.now},
		Machines: map[string]*clusterstate.MachineState{"cp-1": {Managed: true, MemberID: "1"}, "w-1": {Managed: true}, "w-2": {Managed: true}},
		Backups:  map[string]*clusterstate.BackupState{"daily": {}},
	}
	for name := range b.state.Machines {
		b.machine(name, "Ready")
	}
	b.backup("Succeeded")
	b.expect(time.Minute, "low prod: commit first succeeded")
	return b
}

func (b *bench) condition(reason string) clusterstate.Condition {
	return clusterstate.Condition{Status: reason == "Ready" || reason == "Succeeded", Reason: reason, Message: diag.New("why"), Since: b.now}
}

func (b *bench) cluster(reason string) {
	b.state.Ready = clusterstate.NewReadiness(b.condition(reason))
}

func (b *bench) backup(reason string) {
	b.state.Backups["daily"].Ready = clusterstate.NewReadiness(b.condition(reason))
}

func (b *bench) machine(name, reason string) {
	b.state.Machines[name].Ready = clusterstate.NewReadiness(b.condition(reason))
	b.cluster("Ready")
	for _, m := range b.state.Machines {
		if !readout.Of(m.Ready).Status {
			b.cluster("MachinesNotReady")
		}
	}
}

func (b *bench) commit(hash string) { b.state.Revision = clusterstate.RevisionState{Applied: hash} }

func (b *bench) refuse(hash, finding string) {
	b.state.Revision.Refused = &clusterstate.RefusedRevision{Commit: hash, Findings: []diag.Message{diag.New(finding)}}
}

// expect observes for a while, and checks the priorities and titles of the messages. Every
// observation is made by a new agent, which has only the stored record.
func (b *bench) expect(d time.Duration, want ...string) {
	b.t.Helper()
	var got []string
	for end := b.now.Add(d); b.now.Before(end); b.now = b.now.Add(max(20*time.Second, d/200)) {
		c, applied := status.StatusOf(b.state, nil), b.state.Revision.Applied
		if last := status.LastCommit(b.history); last == nil || c.Revision.Refused == nil && last.Files != applied {
			b.history = status.AddCommits(b.history, []clusterstate.HistoryEntry{{Commit: c.Commit(applied), Files: applied}}, applied, b.now)
		}
		b.history = status.AdvanceHistory(b.history, &c, status.Applied{Files: applied}, b.now)
		c.History, c.Sync.LastSuccessful = b.history, status.LastSuccess(b.history, c.Commit(applied), applied)
		c.Freshness = &status.Freshness{ConfirmedAt: status.OptionalTime(b.now)}
		c.Suspects = b.suspects
		c.Assess()
		notices, messages := Cluster(b.notices, Observation{Status: &c, State: b.state, Current: !b.blocked, Now: b.now})
		stored, err := json.Marshal(notices)
		require.NoError(b.t, err)
		b.notices = nil
		require.NoError(b.t, json.Unmarshal(stored, &b.notices))
		for _, m := range messages {
			got = append(got, fmt.Sprint(m.Priority, " ", m.Title))
		}
	}
	require.Equal(b.t, want, got)
}

func TestCommit_FailuresAreOneIncident(t *testing.T) {
	b := newBench(t)
	b.refuse("typo", "unknown field")
	b.expect(time.Hour, "high prod: commit typo failed (RevisionRefused)")
	b.refuse("unrelated", "unknown field")
	b.expect(time.Hour)
	b.commit("attempt")
	b.machine("w-1", "RolloutStopped")
	b.expect(time.Hour, "high prod: commit attempt failed (RolloutStopped)")
	b.commit("fix")
	b.machine("w-1", "ChangePending")
	b.expect(time.Hour)
	b.machine("w-1", "Ready")
	b.expect(time.Hour, "normal Resolved: prod: commit fix succeeded")
	require.Empty(t, b.notices.Problems)
}

func TestCommit_BacklogBlamesNoSingleCommit(t *testing.T) {
	b := newBench(t)
	b.commit("newest")
	b.suspects = &statefile.Suspects{TooManySince: "first"}
	b.machine("w-1", "RolloutStopped")
	b.expect(time.Hour, "high prod: one of the commits since first failed (RolloutStopped)")
	b.refuse("typo", "unknown field")
	b.expect(time.Hour, "high prod: commit typo failed (RevisionRefused)")
}

func TestCommit_FaultAfterSuccessIsAnnounced(t *testing.T) {
	for _, reason := range []string{"RolloutStopped", "RenderFailed", "ManifestSyncFailed", "ImagePullFailed", "GateError", "GateBlocked"} {
		b := newBench(t)
		b.cluster(reason)
		title := status.StatusOf(b.state, nil).Problems[0].Title
		b.expect(time.Hour, fmt.Sprintf("high prod: %s (%s)", title, reason))
		b.cluster("Ready")
		b.expect(time.Hour, "normal Resolved: prod: "+title)
	}
}

func TestOutage_DeadWorkerSilencesNothing(t *testing.T) {
	for reason, priority := range map[string]string{"EtcdCorrupt": "urgent", "EtcdNoSpace": "urgent", "EtcdSplit": "urgent", "EtcdUnhealthy": "high", "EndpointDown": "high"} {
		b := newBench(t)
		b.machine("w-1", "Unreachable")
		b.expect(time.Hour, "high prod: w-1 is unreachable (Unreachable)")
		b.machine("w-2", "NotReady")
		b.expect(time.Hour, "high prod: w-2 is not healthy (NotReady)")
		b.backup("Failed")
		b.expect(time.Hour, "high prod: backup daily is failing (Failed)")
		b.cluster(reason)
		problems := status.StatusOf(b.state, nil).Problems
		for _, p := range problems {
			if p.Reason == reason {
				b.expect(time.Hour, fmt.Sprintf("%s prod: %s (%s)", priority, p.Title, reason))
			}
		}
		require.Len(t, b.notices.Problems, 4)
	}
}

func TestOutage_GraceFlappingAndUnknown(t *testing.T) {
	b := newBench(t)
	b.machine("w-1", "Unreachable")
	b.expect(4 * time.Minute)
	b.machine("w-1", "Ready")
	b.expect(time.Hour)
	require.Empty(t, b.notices.Problems)
	b.machine("w-1", "Unreachable")
	b.expect(6*time.Minute, "high prod: w-1 is unreachable (Unreachable)")
	for range 5 {
		b.machine("w-1", "Ready")
		b.expect(30 * time.Second)
		b.machine("w-1", "NotReady")
		b.expect(10 * time.Minute)
	}
	b.blocked = true
	b.machine("w-1", "Ready")
	b.expect(time.Hour) // Nothing was observed, so nothing is resolved.
	b.blocked = false
	b.expect(time.Hour, "normal Resolved: prod: w-1 is unreachable")
}

func TestOutage_BlockedPassesDoNotRestartTheWait(t *testing.T) {
	b := newBench(t)
	b.machine("w-1", "Unreachable")
	b.expect(time.Minute)
	b.blocked = true
	b.expect(10 * time.Minute)
	b.blocked = false
	b.expect(time.Minute, "high prod: w-1 is unreachable (Unreachable)")
}

func TestOutage_ClockSetBack(t *testing.T) {
	b := newBench(t)
	b.machine("w-1", "Unreachable")
	b.expect(time.Minute)
	b.now = b.now.Add(-48 * time.Hour)
	b.expect(6*time.Minute, "high prod: w-1 is unreachable (Unreachable)")
}

func TestOutage_MachineOfAnOldFailureFailsAgain(t *testing.T) {
	b := newBench(t)
	b.commit("bad")
	b.machine("w-1", "RolloutStopped")
	b.state.Machines["w-1"].Unhealthy = &clusterstate.Unhealthy{}
	b.expect(time.Hour, "high prod: commit bad failed (RolloutStopped)")
	b.state.Machines["w-1"].Unhealthy = nil
	b.expect(time.Hour)
	b.machine("w-1", "RolloutStopped")
	b.state.Machines["w-1"].Unhealthy = &clusterstate.Unhealthy{}
	b.expect(time.Hour, "high prod: w-1 is not healthy (NotReady)")
}

func TestBackup_WorseIsAnnouncedAndEtcdExplainsIt(t *testing.T) {
	b := newBench(t)
	b.backup("Failed")
	b.expect(6 * time.Minute)
	b.backup("Succeeded")
	b.expect(time.Hour) // The retry worked.
	b.backup("Failed")
	b.expect(time.Hour, "high prod: backup daily is failing (Failed)")
	b.backup("WaitingForEtcd")
	b.expect(time.Hour)
	b.backup("Stale")
	b.expect(time.Hour, "high prod: backup daily is overdue (Stale)")
	b.backup("Succeeded")
	b.expect(time.Hour, "normal Resolved: prod: backup daily is overdue")

	b.cluster("EtcdSplit")
	b.backup("Failed")
	b.expect(time.Hour, "urgent prod: the control planes form several etcd clusters, so Ichor changes nothing (EtcdSplit)")
	b.cluster("Ready")
	b.expect(2 * time.Minute)
	b.backup("Succeeded")
	b.expect(time.Hour, "normal Resolved: prod: the control planes form several etcd clusters, so Ichor changes nothing")
}

func TestOperation_PauseEndsWithTheOperation(t *testing.T) {
	b := newBench(t)
	op := &clusterstate.OperationState{Name: "reboot-1", Kind: "node", Action: "reboot", Phase: clusterstate.OperationPaused, Pause: 1, StartedAt: b.now}
	b.state.Operations = []*clusterstate.OperationState{op}
	b.expect(time.Hour, "high prod: operation reboot-1 is paused (OperationPaused)")
	op.Phase = clusterstate.OperationRunning
	b.expect(time.Hour)
	op.Phase, op.Pause = clusterstate.OperationPaused, 2
	b.expect(time.Hour, "high prod: operation reboot-1 is paused (OperationPaused)")
	op.Phase, op.FinishedAt = clusterstate.OperationCompleted, b.now
	b.expect(time.Hour, "normal Resolved: prod: operation reboot-1 is Completed")
}

func TestOperation_PauseHidesNoLaterOutage(t *testing.T) {
	b := newBench(t)
	b.state.Operations = []*clusterstate.OperationState{{Name: "reboot-1", Target: "w-1", Phase: clusterstate.OperationPaused}}
	b.expect(time.Minute, "high prod: operation reboot-1 is paused (OperationPaused)")
	b.machine("w-1", "Unreachable")
	b.expect(time.Hour, "high prod: w-1 is unreachable (Unreachable)")
}

func TestCA_AnnouncedAtEachStage(t *testing.T) {
	const day = 24 * time.Hour
	b := newBench(t)
	b.state.Authorities = clusterstate.Authorities{"os": {NotAfter: b.now.Add(100 * day)}}
	b.expect(9 * day)
	b.expect(60*day, "normal prod: the os CA expires within 90 days (ExpiringCA)")
	b.expect(23*day, "high prod: the os CA expires within 30 days (ExpiringCA)")
	b.expect(7*day, "high prod: the os CA expires within 7 days (ExpiringCA)")
	b.expect(7*day, "high prod: the os CA has expired (ExpiringCA)")
	b.state.Authorities = clusterstate.Authorities{"os": {NotAfter: b.now.Add(1000 * day)}}
	b.expect(day, "normal Resolved: prod: the os CA has expired")
}

func TestFirstRecord_SkipsWhatPrecededTheAgent(t *testing.T) {
	b := newBench(t)
	b.notices, b.state.Writer.Since = nil, b.now
	b.expect(time.Hour)
	b.cluster("NoCluster")
	b.expect(time.Hour, "normal prod: the cluster was deleted from Git")
}

func TestAgent_OneIncidentForTheFleet(t *testing.T) {
	var first, second Agent
	var titles []string
	observe := func(a *Agent, obstacles map[string]Obstacle, from, to int64) {
		for minute := from; minute < to; minute++ {
			for _, m := range a.Observe(obstacles, time.Unix(minute*60, 0)) {
				titles = append(titles, fmt.Sprint(m.Title, m.Lines[:1]))
			}
		}
	}
	observe(&first, map[string]Obstacle{"WrongIdentity": {Cause: "why", Clusters: []string{"a", "b"}}}, 0, 20)
	second.Inherit(append(first.Announced(), "text that an attacker stored"), time.Unix(20*60, 0))
	observe(&second, nil, 20, 40)
	const title = "Ichor: the secrets bundle is not encrypted to this age identity"
	require.Equal(t, []string{title + " (WrongIdentity)[Not reconciled: a, b]", "Resolved: " + title + "[Was: " + title + "]"}, titles)
	require.Empty(t, second.Announced())
}
