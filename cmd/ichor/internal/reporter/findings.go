package reporter

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"ichor.maesh.dev/cmd/ichor/internal/notify"
	"ichor.maesh.dev/internal/plural"
	"ichor.maesh.dev/internal/printable"
	"ichor.maesh.dev/internal/reason"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/statefile"
)

const (
	commitKey = "commit"
	healthKey = "health"
	gitKey    = "GitUnavailable"
)

// describe returns a message about a reason, with its remedy.
func describe(title string, info reason.Info, cause, cluster, name string) notify.Message {
	m := notify.Message{Title: fmt.Sprintf("%s (%s)", title, info.Name), Lines: []string{"Cause: " + printable.Truncate(cause, 800)}}
	if remedy := info.RemedyFor(cluster, name); remedy != "" && (name != "" || remedy == info.RemedyFor(cluster, "-")) {
		m.Lines = append(m.Lines, "Remedy: "+remedy) // Unless it needs the name of a machine.
	}
	return m
}

// commitsOf returns the history without upgrades, whose failures are those of their commits.
func commitsOf(c reconcile.ClusterReport) []statefile.HistoryEntry {
	commits := slices.DeleteFunc(slices.Clone(c.History), func(e statefile.HistoryEntry) bool { return e.Upgrade != "" })
	for n := range commits {
		if c.Ready.Reason == "NoCluster" && commits[n].Result == statefile.ResultPending { // Nothing will finish it.
			commits[n].Result = statefile.ResultSuperseded
		}
	}
	return commits
}

func commitMessage(cluster string, e statefile.HistoryEntry) notify.Message {
	m := notify.Message{Title: fmt.Sprintf("%s: commit %.12s succeeded", cluster, e.Hash)}
	if e.Result == statefile.ResultFailure {
		m = describe(fmt.Sprintf("%s: commit %.12s failed", cluster, e.Hash), reason.Status.Of(e.Reason), e.Message, cluster, "")
	}
	m.Lines = slices.Insert(m.Lines, 0, fmt.Sprintf("Commit: %s, by %s", cmp.Or(e.Subject, e.Hash), cmp.Or(e.Author, "an unknown author")))
	return m
}

// commitFinding is present from a commit's failure until that commit or a later one succeeds.
func commitFinding(cluster string, commits []statefile.HistoryEntry, since time.Time) finding {
	for _, e := range slices.Backward(commits) {
		f := finding{key: commitKey, message: commitMessage(cluster, e)}
		switch {
		case e.Result == statefile.ResultSuccess:
			return f
		case e.Result != statefile.ResultFailure:
			continue
		case e.Files == "": // Every later commit is refused too, until the mistake is fixed.
			f.occurrence = e.Message
		default:
			f.occurrence, f.changeStarted = e.Hash, e.StartedAt
		}
		f.state, f.at, f.inherited = present, e.FinishedAt, e.FinishedAt.Before(since)
		return f
	}
	return finding{key: commitKey, state: undecided}
}

// statusFindings returns the findings about a cluster's operations, health and backups.
func statusFindings(c reconcile.ClusterStatus, stored *statefile.State) []finding {
	var findings []finding
	for _, op := range stored.Operations {
		if !op.AcceptedAt.IsZero() { // A refused file may have the name of an accepted one.
			findings = append(findings, operationFinding(c, op, stored.Ready))
		}
	}
	findings = append(findings, healthFinding(c, stored.Ready.Since), stuckFinding(c, stored.Ready.Since))
	for _, b := range c.Backups {
		findings = append(findings, backupFinding(c, b, stored.Backups[b.Name].Ready.Since), drillFinding(c.Name, b))
	}
	return findings
}

func operationFinding(c reconcile.ClusterStatus, op *statefile.OperationState, ready statefile.Condition) finding {
	f := finding{key: "operation " + op.Name, state: undecided}
	what := fmt.Sprintf("Operation: %s %s, signed by %s", cmp.Or(op.Action, op.Kind), op.Target, op.Signer)
	switch {
	case op.Phase.Over() || op.Phase == statefile.OperationShutDown:
		f.state, f.message = absent, notify.Message{Title: fmt.Sprintf("%s: operation %s is %s", c.Name, op.Name, op.Phase), Lines: []string{what}}
	case op.Phase == statefile.OperationPaused:
		f.state, f.occurrence, f.changeStarted, f.at = present, strconv.Itoa(op.Pause), op.StartedAt, later(op.StepSince, ready.Since)
		f.message = notify.Message{Title: fmt.Sprintf("%s: operation %s is paused", c.Name, op.Name), Lines: []string{
			what, "Cause: " + printable.Truncate(reason.Complete(cmp.Or(op.FailureReason, op.Message), c.Name, ""), 800),
			fmt.Sprintf("Remedy: fix the cause, then run 'ichor operation resume %s --cluster %s'", op.Name, c.Name),
		}}
	}
	return f
}

func healthFinding(c reconcile.ClusterStatus, changed time.Time) finding {
	f := finding{key: healthKey, symptom: true, at: changed}
	f.message = notify.Message{Title: fmt.Sprintf("%s is %s", c.Name, c.Health.Status), Lines: []string{"Health: " + c.Health.Message}}
	switch c.Health.Status {
	case reason.HealthDegraded:
		f.state, f.message.Lines = present, append(f.message.Lines, "Details: run 'ichor status "+c.Name+"'")
	case reason.HealthProgressing:
		f.state = undecided
	}
	for _, m := range c.Machines {
		if !m.Healthy {
			f.at = later(f.at, m.Conditions[0].Since)
		}
	}
	return f
}

// stuckFinding covers the faults that neither fail a commit nor degrade the cluster, such as a
// health gate that has timed out.
func stuckFinding(c reconcile.ClusterStatus, changed time.Time) finding {
	f := finding{key: "stuck", symptom: true, message: notify.Message{Title: c.Name + " needs no attention"}}
	if c.Health.Status == reason.HealthDegraded {
		f.state = undecided
		return f
	}
	check := func(why, cause, machine string, at time.Time) {
		if info := reason.Status.Of(why); f.state == absent && why != "" && info.Severity >= reason.Fault && !info.Is(reason.FailsCommit) {
			f.state, f.at, f.message = present, at, describe(c.Name+" needs attention", info, cause, c.Name, machine)
		}
	}
	for _, m := range c.Machines {
		if c.Health.Status != reason.HealthSuspended && (m.Healthy || !m.Managed || c.Health.Status == reason.HealthProgressing) {
			check(m.Reason, m.Message, m.Name, m.Conditions[0].Since)
		}
	}
	check(c.Reason, c.Message, "", changed)
	return f
}

func backupFinding(c reconcile.ClusterStatus, b reconcile.BackupStatus, changed time.Time) finding {
	f := finding{key: "backup " + b.Name, state: undecided, at: changed}
	switch info := reason.Backup.Of(b.Reason); {
	case b.Ready || b.Reason == "DrillFailed": // That reason implies that snapshots succeed.
		f.state, f.message = absent, notify.Message{Title: fmt.Sprintf("%s: backup %s works", c.Name, b.Name)}
	case b.Reason == "" || reason.Status.Of(c.Reason).Is(reason.Degrades): // The cluster's incident covers it.
	case info.Severity >= reason.Fault:
		f.state, f.message = present, describe(fmt.Sprintf("%s: backup %s is failing", c.Name, b.Name), info, b.Message, c.Name, b.Name)
	}
	return f
}

func drillFinding(cluster string, b reconcile.BackupStatus) finding {
	f := finding{key: "drill " + b.Name, message: notify.Message{Title: fmt.Sprintf("%s: the drill of backup %s passed", cluster, b.Name)}}
	if d := b.Drill; d != nil && !d.Passed {
		f.state, f.at = present, d.At
		f.message = notify.Message{Title: fmt.Sprintf("%s: the drill of backup %s failed", cluster, b.Name), Lines: []string{
			"Snapshot: " + d.Snapshot, "Cause: " + printable.Truncate(d.Problem, 800),
			fmt.Sprintf("Remedy: list older snapshots with 'ichor backup list --cluster %s', and drill one", cluster),
		}}
	}
	return f
}

// agentFindings returns one finding for each reason that stops the agent, however many clusters it affects.
func agentFindings(report reconcile.Report, known problems) []finding {
	blocked, causes := map[string][]string{}, map[string]string{}
	for _, c := range report.Clusters {
		why := c.Ready.Reason
		refused := why == "RevisionRefused" && len(c.History) > 0 // That is the failure of a commit.
		if c.Blocked && !refused && reason.Status.Of(why).Severity >= reason.Fault {
			blocked[why], causes[why] = append(blocked[why], c.Name), cmp.Or(causes[why], c.Ready.Message)
		}
	}
	standby := !slices.ContainsFunc(report.Leases, func(l statefile.LeaseStatus) bool { return l.Held || l.Holder == "" && !l.ObserveOnly })
	switch _, open := known[gitKey]; {
	case report.Git == "" || standby && !open:
	case report.Rewound:
		causes["RevisionRewound"] = report.Git
	default:
		causes[gitKey] = report.Git
	}
	var findings []finding
	for _, why := range slices.Sorted(maps.Keys(causes)) {
		title, first := "Ichor cannot apply new commits", ""
		if clusters := blocked[why]; len(clusters) > 0 {
			title, first = "Ichor cannot reconcile "+plural.List(clusters, 3), clusters[0]
		}
		findings = append(findings, finding{key: why, state: present, symptom: true, message: describe(title, reason.Status.Of(why), causes[why], first, "")})
	}
	return findings
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
