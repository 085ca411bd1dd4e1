package status

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/statefile/clusterstate"
)

// AgentProblem returns the problem of an agent that cannot do part of its work. cluster may be "".
func AgentProblem(reasonName, cause, cluster string) Problem {
	info := reason.Status.Of(reasonName)
	return Problem{ID: "agent/" + reasonName, Kind: KindAgent, Severity: max(reason.Warning, info.Severity), Reason: reasonName,
		Title: info.Summary(), Cause: cause, Remedy: info.RemedyFor(cluster, ""), Remedies: info.Remedies}
}

func (c *ClusterStatus) agentProblems() (list []Problem) {
	stopped := reason.Status.Of(c.Reason).Is(reason.StopsAgent)
	switch {
	case c.unconfirmed() && (!stopped || !c.Freshness.Running):
		list = append(list, c.unconfirmedProblem())
	case stopped:
		p := AgentProblem(c.Reason, c.Message, c.Name)
		p.Since = OptionalTime(c.since)
		list = append(list, p)
	}
	if c.Revision.Problem != "" && c.Reason != "GitUnavailable" && c.Reason != "RevisionRewound" {
		list = append(list, AgentProblem("GitUnavailable", c.Revision.Problem, c.Name))
	}
	if c.ForgeProblem != "" {
		list = append(list, AgentProblem("ForgeRefused", c.ForgeProblem, c.Name))
	}
	return list
}

// RefusedID is the ID of the problem that the newest commit is refused.
const RefusedID = "commit"

func (c *ClusterStatus) refusedCommit() []Problem {
	r := c.Revision.Refused
	if r == nil || c.Reason == "RevisionRewound" {
		return nil
	}
	findings := strings.Join(r.Findings, "; ")
	message := cmp.Or(r.message, diag.New(findings))
	// Every later commit is refused for the same findings, until the mistake is fixed.
	return []Problem{{ID: RefusedID, Kind: KindChange, Severity: reason.Fault, Reason: "RevisionRefused", Occurrence: findings,
		Title: fmt.Sprintf("commit %.12s is refused", r.Commit), Cause: display.Cause(message),
		Subject: Subject{SubjectCommit, r.Commit}, Remedies: remediesOf(message, reason.Status.Of("RevisionRefused"))}}
}

// problemsOfRetired returns the refusal of the newest commit, which may declare the cluster again.
func (c *ClusterStatus) problemsOfRetired() []Problem {
	list := []Problem{}
	// Nothing has to update the state of a retired cluster, so an earlier refusal may stay in it.
	if refused := c.Revision.Refused; refused == nil || c.position(refused.Commit) != 0 {
		return list
	}
	for _, p := range c.refusedCommit() {
		list = append(list, c.complete(p))
	}
	return list
}

// OperationID returns the ID of the problem that an operation is paused.
func OperationID(name string) string { return "operation/" + name }

func (c *ClusterStatus) pausedOperations() (list []Problem) {
	for _, op := range c.Operations {
		if op.Phase != string(clusterstate.OperationPaused) {
			continue
		}
		why := diag.Load(cmp.Or(op.FailureReason, op.Message), op.diagnosis)
		p := Problem{ID: OperationID(op.Name), Kind: KindOperation, Severity: reason.Fault, Reason: "OperationPaused", Occurrence: strconv.Itoa(op.Pause),
			Title: fmt.Sprintf("operation %s is paused", op.Name), Cause: display.Cause(why),
			Subject: Subject{SubjectOperation, op.Name}, Remedies: op.PauseRemedies()}
		if slices.ContainsFunc(c.Machines, func(m MachineStatus) bool { return m.Name == op.Target }) {
			p.Machines = []string{op.Target}
		}
		list = append(list, p)
	}
	return list
}

const reasonInterrupted = "OperationInterrupted"

// interruptedOperations returns the operations that a run has left unfinished, and that nothing continues.
func (c *ClusterStatus) interruptedOperations() (list []Problem) {
	if !c.unattended() {
		return nil
	}
	info := reason.Status.Of(reasonInterrupted)
	for _, op := range c.Operations {
		if op.Phase != string(clusterstate.OperationRunning) {
			continue
		}
		list = append(list, Problem{ID: OperationID(op.Name), Kind: KindOperation, Severity: info.Severity, Reason: info.Name,
			Title: fmt.Sprintf("operation %s was interrupted", op.Name), Cause: "the run that started it has ended, and no agent continues it",
			Since: c.Freshness.ConfirmedAt, Subject: Subject{SubjectOperation, op.Name}, Remedies: info.Remedies})
	}
	return list
}

// BackupID returns the ID of the problem that a backup takes no snapshots.
func BackupID(name string) string { return "backup/" + name }

func (c *ClusterStatus) backupProblems() (list []Problem) {
	for _, b := range c.Backups {
		if p := c.snapshotProblem(b); p != nil {
			list = append(list, *p)
		}
		if d, info := b.Drill, reason.Backup.Of("DrillFailed"); d != nil && !d.Passed {
			list = append(list, Problem{ID: "drill/" + b.Name, Kind: KindBackup, Severity: info.Severity, Reason: info.Name, Since: OptionalTime(d.At),
				Title: fmt.Sprintf("the drill of backup %s failed", b.Name), Cause: d.Snapshot + ": " + d.Problem,
				Subject: Subject{SubjectBackup, b.Name}, Remedies: info.Remedies})
		}
	}
	return list
}

// expiryStages are the times before a CA's expiry at which its problem gets worse.
var expiryStages = []struct {
	days     int
	severity reason.Severity
}{{0, reason.Critical}, {7, reason.Critical}, {30, reason.Fault}, {90, reason.Warning}}

// now takes the time from the status's age, so it is unknown in a bare state.
func (c *ClusterStatus) now() (now time.Time, known bool) {
	if c.Freshness == nil || c.Freshness.ConfirmedAt == "" {
		return time.Time{}, false
	}
	return ParseTime(c.Freshness.ConfirmedAt).Add(time.Duration(c.Freshness.AgeSeconds) * time.Second), true
}

func (c *ClusterStatus) expiringCAs() (list []Problem) {
	now, known := c.now()
	if !known {
		return nil
	}
	for _, ca := range c.CAs {
		expiry := ParseTime(ca.ExpiresAt)
		for _, stage := range expiryStages {
			if since := expiry.AddDate(0, 0, -stage.days); !expiry.IsZero() && !now.Before(since) {
				list = append(list, c.expiringCA(ca, stage.days, stage.severity, since))
				break
			}
		}
	}
	return list
}

func (c *ClusterStatus) expiringCA(ca CAStatus, days int, severity reason.Severity, since time.Time) Problem {
	p := Problem{ID: "ca/" + ca.Name, Kind: KindCertificate, Severity: severity, Reason: "ExpiringCA", Occurrence: strconv.Itoa(days), Since: OptionalTime(since),
		Title: fmt.Sprintf("the %s CA expires within %d days", ca.Name, days), Cause: "it is valid until " + ca.ExpiresAt,
		Remedies: []remedy.Remedy{remedy.Do("Ichor cannot rotate this CA; see docs/security.md#expiry")}}
	switch authority := map[string]string{"os": "talos", "kubernetes": "kubernetes", "etcd": "etcd"}[ca.Name]; {
	case days == 0:
		p.Title, p.Cause = fmt.Sprintf("the %s CA has expired", ca.Name), "it was valid until "+ca.ExpiresAt
		p.Remedies = []remedy.Remedy{remedy.Do("Ichor cannot rotate an expired CA; see docs/security.md#expiry")}
	case authority != "":
		p.Remedies = []remedy.Remedy{remedy.Run("ichor secrets rotate %s", authority).As("rotate it before then, starting")}
	}
	return p
}

// ParseTime is the inverse of OptionalTime.
func ParseTime(text string) time.Time {
	t, _ := time.Parse(time.RFC3339, text)
	return t
}
