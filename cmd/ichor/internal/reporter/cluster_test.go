package reporter

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/statefile"
)

const (
	pending    = statefile.ResultPending
	success    = statefile.ResultSuccess
	failure    = statefile.ResultFailure
	superseded = statefile.ResultSuperseded
)

// scenario is a cluster that a test changes, and a reporter's memory of it.
type scenario struct {
	t      *testing.T
	now    time.Time
	report reconcile.ClusterReport
	memory cluster
}

func newScenario(t *testing.T) *scenario {
	s := &scenario{t: t, now: time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)}
	s.report = reconcile.ClusterReport{Name: "prod", State: &statefile.State{
		Machines: map[string]*statefile.MachineState{"cp-1": {Managed: true, MemberID: "1"}},
		Backups:  map[string]*statefile.BackupState{"daily": {}},
	}}
	s.report.State.Cluster.Name = "prod"
	s.status("Ready", "Ready")
	s.backup("Succeeded")
	s.commit("first", success)
	s.restart()
	s.expect(time.Minute)
	return s
}

func (s *scenario) condition(reason string) statefile.Condition {
	return statefile.Condition{Status: reason == "Ready" || reason == "Succeeded", Reason: reason, Message: "why", Since: s.now}
}

func (s *scenario) status(cluster, machine string) {
	s.report.State.Ready, s.report.State.Machines["cp-1"].Ready = s.condition(cluster), s.condition(machine)
	s.report.Ready = s.report.State.Ready
}

func (s *scenario) backup(reason string) { s.report.State.Backups["daily"].Ready = s.condition(reason) }

// commit sets the result of a commit, and adds it if it is new.
func (s *scenario) commit(hash string, result statefile.Result) *statefile.HistoryEntry {
	history := slices.Clone(s.report.History)
	if len(history) == 0 || history[len(history)-1].Hash != hash {
		history = append(history, statefile.HistoryEntry{Commit: statefile.Commit{Hash: hash}, Files: hash, StartedAt: s.now})
	}
	s.report.History = history
	e := &history[len(history)-1]
	if e.CommitOutcome = (statefile.CommitOutcome{Result: result}); result != pending {
		e.FinishedAt = s.now
	}
	if result == failure {
		e.Reason = "RolloutStopped"
	}
	return e
}

func (s *scenario) refuse(hash, findings string) {
	e := s.commit(hash, failure)
	e.Files, e.Reason, e.Message = "", "RevisionRefused", findings
}

func (s *scenario) restart() {
	s.now = s.now.Add(time.Second)
	s.memory = cluster{since: s.now}
}

// expect polls for a while, and checks the titles of the messages.
func (s *scenario) expect(d time.Duration, want ...string) {
	s.t.Helper()
	var got []string
	for end := s.now.Add(d); s.now.Before(end); s.now = s.now.Add(10 * time.Second) {
		var changed changes
		s.report.Passes.Count++
		s.memory, changed = s.memory.observe(s.report, s.now)
		for _, m := range append(changed.successes, changed.incidents...) {
			got = append(got, m.Title)
		}
	}
	require.Equal(s.t, want, got)
}

func TestCommit_Outcomes(t *testing.T) {
	s := newScenario(t)
	s.commit("good", pending)
	s.expect(time.Hour)
	s.commit("good", success)
	s.expect(time.Hour, "prod: commit good succeeded")
	s.refuse("typo", "unknown field")
	s.expect(time.Hour, "prod: commit typo failed (RevisionRefused)")
	s.refuse("unrelated", "unknown field")
	s.expect(time.Hour)
	s.commit("attempt", failure)
	s.expect(time.Hour, "prod: commit attempt failed (RolloutStopped)")
	s.commit("fix", pending)
	s.expect(time.Hour)
	s.commit("fix", success)
	s.expect(time.Hour, "Resolved: prod: commit fix succeeded")
}

func TestIncident_FailedCommitThatDegrades(t *testing.T) {
	for name, c := range map[string]struct {
		failsAfter time.Duration
		early      []string
		late       []string
	}{
		"fails first":    {time.Minute, nil, []string{"prod: commit bad failed (RolloutStopped)"}},
		"degrades first": {20 * time.Minute, []string{"prod is Degraded"}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScenario(t)
			s.commit("bad", pending)
			s.status("EtcdUnhealthy", "EtcdUnhealthy")
			s.backup("Failed")
			s.expect(c.failsAfter, c.early...)
			s.commit("bad", failure)
			s.expect(time.Hour, c.late...)
			s.restart()
			s.expect(time.Hour)
			s.commit("revert", success)
			s.status("Ready", "Ready")
			s.backup("Succeeded")
			s.expect(time.Hour, "Resolved: prod is Healthy")
		})
	}
}

func TestIncident_OldFailureHidesNoOutage(t *testing.T) {
	s := newScenario(t)
	s.commit("bad", failure)
	s.expect(time.Hour, "prod: commit bad failed (RolloutStopped)")
	s.status("EtcdUnhealthy", "EtcdUnhealthy")
	s.restart()
	s.expect(time.Hour, "prod is Degraded")
}

func TestHealth_GraceAndFlapping(t *testing.T) {
	s := newScenario(t)
	s.status("EndpointDown", "Ready")
	s.expect(4 * time.Minute)
	s.status("Ready", "Ready")
	s.expect(time.Hour)
	s.status("EndpointDown", "Ready")
	s.expect(6*time.Minute, "prod is Degraded")
	for range 5 {
		s.status("Ready", "Ready")
		s.expect(30 * time.Second)
		s.status("EndpointDown", "Ready")
		s.expect(10 * time.Minute)
	}
	s.report.Blocked = true
	s.status("Ready", "Ready")
	s.expect(time.Hour) // Nothing is known, so nothing is resolved.
	s.report.Blocked = false
	s.expect(time.Hour, "Resolved: prod is Healthy")
	s.status("SnapshotFailed", "Ready")
	s.expect(time.Hour, "prod needs attention (SnapshotFailed)")
	s.status("Ready", "Ready")
	s.expect(time.Hour, "Resolved: prod needs no attention")
}

func TestOperationsBackupsAndDrills(t *testing.T) {
	s := newScenario(t)
	op := &statefile.OperationState{Name: "reboot-1", Phase: statefile.OperationPaused, Pause: 1, AcceptedAt: s.now, StartedAt: s.now, StepSince: s.now}
	s.report.State.Operations = []*statefile.OperationState{op}
	s.backup("Failed")
	s.expect(time.Hour, "prod: operation reboot-1 is paused", "prod: backup daily is failing (Failed)")
	s.restart()
	s.expect(time.Hour)
	op.Phase = statefile.OperationRunning
	s.backup("Stale")
	s.expect(time.Hour)
	op.Phase = statefile.OperationCompleted
	s.backup("Succeeded")
	s.expect(time.Hour, "Resolved: prod: backup daily works", "Resolved: prod: operation reboot-1 is Completed")
	s.backup("DrillFailed")
	s.report.State.Backups["daily"].Drill = &statefile.BackupDrill{At: s.now}
	s.expect(time.Hour, "prod: the drill of backup daily failed")
	s.backup("Succeeded")
	s.report.State.Backups["daily"].Drill.Passed = true
	s.expect(time.Hour, "Resolved: prod: the drill of backup daily passed")
}

func TestRestart_AnnouncesOnlyNewResults(t *testing.T) {
	s := newScenario(t)
	s.restart()
	s.commit("bad", failure) // In the first pass.
	s.expect(time.Hour, "prod: commit bad failed (RolloutStopped)")
	s.restart()
	s.commit("fix", success)
	s.expect(time.Hour, "Resolved: prod: commit fix succeeded")
	s.restart()
	s.expect(time.Hour)
}

func TestAgent_OneIncidentForTheFleet(t *testing.T) {
	report := reconcile.Report{Git: "timeout", Leases: []statefile.LeaseStatus{{Holder: "other"}}}
	require.Empty(t, agentFindings(report, nil), "a standby agent leaves Git to the active one")
	report.Git = ""
	for _, name := range []string{"a", "b"} {
		report.Clusters = append(report.Clusters, reconcile.ClusterReport{Name: name, Blocked: true, Ready: statefile.Condition{Reason: "StateUnavailable"}})
	}
	var known problems
	var titles []string
	for minute := range 30 {
		if minute == 20 {
			report.Clusters = nil
		}
		next, messages := known.advance(agentFindings(report, known), time.Unix(int64(minute)*60, 0))
		for _, m := range messages {
			titles = append(titles, m.Title)
		}
		known = next
	}
	require.Equal(t, []string{"Ichor cannot reconcile a, b (StateUnavailable)", "Resolved: Ichor cannot reconcile a, b (StateUnavailable)"}, titles)
}

func TestIncident_UnknownHealthIsNoRecovery(t *testing.T) {
	s := newScenario(t)
	s.status("EtcdUnhealthy", "EtcdUnhealthy")
	s.expect(time.Hour, "prod is Degraded")
	s.status("NoCluster", "EtcdUnhealthy")
	s.expect(time.Hour)
	s.status("Ready", "Ready")
	s.expect(time.Hour, "Resolved: prod is Healthy")
}
