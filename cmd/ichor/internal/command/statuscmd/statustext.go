package statuscmd

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/internal/text/bytesize"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/clusterstate"
)

// PrintCluster prints a cluster's verdict, its problems, and a line for each machine. Without
// --verbose, it omits the details that are as they should be.
func PrintCluster(a *cli.App, c status.ClusterStatus) {
	printSummary(a, c)
	if len(c.Machines) == 0 {
		return
	}
	fmt.Fprintln(a.Out)
	table := a.Table("ADDRESS", "ROLE", "KUBERNETES")
	fmt.Fprintln(table, "  MACHINE\tROLE\tADDRESS\tTALOS\tKUBERNETES\tHEALTHY\tREASON")
	for _, m := range c.Machines {
		if m.Cordoned {
			m.Reason += ", cordoned"
		}
		talos, kubernetes := m.Versions()
		fmt.Fprintf(table, "  %s\t%s\t%s\t%s\t%s\t%s\t%s\n", a.Clean(m.Name), a.Clean(m.Role), a.Clean(m.Address), a.Clean(talos), a.Clean(kubernetes),
			truthText(m.Healthy, m.HealthUnknown), a.Clean(m.Reason))
	}
	table.Flush()
	said := map[string]bool{}
	for _, group := range c.Remarks() {
		said[group.Message] = true
		if group.Label != "Unschedulable" { // The table shows it.
			fmt.Fprintf(a.Out, "  %s\n", a.Clean(group.String()))
		}
	}
	if a.Verbose || slices.ContainsFunc(c.Machines, hasUnreadyVolume) {
		printVolumeStatus(a, c.Machines)
	}
	if a.Verbose || mayConcernEtcd(c) {
		printEtcdStatus(a, c.Etcd)
	}
	if !a.Verbose {
		settled := func(op status.OperationStatus) bool { return settledOperation(a, op) }
		c.Operations, c.OperationsRefusedMore = slices.DeleteFunc(slices.Clone(c.Operations), settled), 0
		c.Backups = slices.DeleteFunc(slices.Clone(c.Backups), settledBackup)
	}
	printOperationStatus(a, c, said)
	printBackupStatus(a, c.Backups)
}

func hasUnreadyVolume(m status.MachineStatus) bool {
	return slices.ContainsFunc(m.Volumes, func(v clusterstate.VolumeSummary) bool { return !v.Ready })
}

// mayConcernEtcd reports whether the members' sizes or their leader may explain a problem.
func mayConcernEtcd(c status.ClusterStatus) bool {
	return slices.ContainsFunc(c.Problems, func(p status.Problem) bool {
		return strings.HasPrefix(p.Reason, "Etcd") || p.Reason == "DefragmentFailed"
	})
}

// PrintOutcome prints a cluster at the end of a run. The progress has shown machines that are all well.
func PrintOutcome(a *cli.App, c status.ClusterStatus) {
	backupNeedsRow := slices.ContainsFunc(c.Backups, func(b status.BackupStatus) bool { return !settledBackup(b) })
	hasDetails := c.Observing || len(c.Remarks()) > 0 || backupNeedsRow
	if a.Verbose || c.Verdict.Status != status.VerdictOK || hasDetails {
		PrintCluster(a, c)
		return
	}
	printSummary(a, c)
}

// settledOperation reports whether an operation needs no attention. A refusal does for a day, unless its signer has seen it.
func settledOperation(a *cli.App, op status.OperationStatus) bool {
	ended, err := time.Parse(time.RFC3339, op.FinishedAt)
	if err != nil || op.WayOut != "" {
		return false
	}
	if op.Phase != string(clusterstate.OperationRefused) {
		return true
	}
	return op.Reported || a.Clock.Since(ended) > 24*time.Hour
}

func settledBackup(b status.BackupStatus) bool {
	return b.Ready && !b.Suspended && b.LastSuccess != "" && (b.Drill == nil || b.Drill.Passed)
}

// undrilledNote is appended to the line of a backup that no drill has tested.
func undrilledNote(b status.BackupStatus) string {
	if b.Drill != nil {
		return ""
	}
	return "; not drilled yet"
}

func printHeading(a *cli.App, c status.ClusterStatus) {
	fmt.Fprintf(a.Out, "cluster %s: %s\n", a.Clean(c.Name), c.Verdict.Status)
}

func printSummary(a *cli.App, c status.ClusterStatus) {
	line := func(format string, args ...any) { fmt.Fprintf(a.Out, "  %s\n", a.Clean(fmt.Sprintf(format, args...))) }
	printHeading(a, c)
	printHealthAndSync(a, c)
	// A plain Ready repeats the two lines above. Anything further follows a semicolon.
	if detail := c.Detail(); detail != "" && detail != c.Health.Message && (a.Verbose || !c.Ready || c.Observing || strings.Contains(detail, ";")) {
		line("%s", detail)
	}
	if c.ID == "" && len(c.Machines) == 0 { // It has no state.
		a.PrintProblems(c)
		return
	}
	if c.Freshness != nil {
		line("%s", describeAge(*c.Freshness))
	}
	if a.Verbose || c.Seal != "checked" {
		line("state integrity %s", c.Seal)
	}
	if len(c.CAs) > 0 && a.Verbose {
		line("%s", describeCAs(c.CAs))
	}
	for _, b := range c.Backups {
		if settledBackup(b) && !a.Verbose && c.Sync.Held == nil { // A hold needs the whole screen.
			line("backup %s: %s, the last at %s%s", b.Name, plural.Count(b.Available(), "snapshot"), b.LastSuccess, undrilledNote(b))
		}
	}
	for _, document := range c.Revision.NotYet {
		line("%s", document)
	}
	if len(c.InFlight) > 0 {
		line("in flight: %s", strings.Join(c.InFlight, ", "))
	} else if c.Waiting != nil {
		line("waiting for %s on %s since %s", c.Waiting.Action, c.Waiting.Machine, c.Waiting.Since)
	}
	a.PrintProblems(c)
}

// printEtcdStatus prints a line for each member whose size is known.
func printEtcdStatus(a *cli.App, etcd *clusterstate.EtcdSummary) {
	if etcd == nil || !slices.ContainsFunc(etcd.Members, func(m clusterstate.EtcdMemberSummary) bool { return m.DBSize > 0 }) {
		return
	}
	size := func(bytes int64) string {
		if bytes == 0 {
			return "-"
		}
		return bytesize.Text(bytes)
	}
	fmt.Fprintln(a.Out)
	table := a.Table()
	fmt.Fprintln(table, "  ETCD MEMBER\tLEADER\tSIZE\tIN USE\tQUOTA")
	for _, m := range etcd.Members {
		fmt.Fprintf(table, "  %s\t%t\t%s\t%s\t%s\n", a.Clean(cmp.Or(m.Machine, m.ID)), m.Leader, size(m.DBSize), size(m.DBSizeInUse), size(m.Quota))
	}
	table.Flush()
}

func printHealthAndSync(a *cli.App, c status.ClusterStatus) {
	stored := ""
	if f := c.Freshness; f != nil && f.Stored() {
		stored = fmt.Sprintf(" (stored %s ago, not live)", time.Duration(f.AgeSeconds)*time.Second)
	}
	fmt.Fprintf(a.Out, "  health: %s: %s%s\n", a.Clean(c.Health.Status), a.Clean(c.Health.Message), stored)
	if lacksState(c) {
		fmt.Fprintf(a.Out, "  sync: %s: %s\n", c.Sync.Result, c.Sync.Message)
		return
	}
	if c.Sync.Attempted.Hash == "" && len(c.Machines) == 0 {
		fmt.Fprintf(a.Out, "  sync: %s: no commit is applied\n", c.Sync.Result)
		return
	}
	sync := c.Sync.CommitOutcome
	sync.Reason = cmp.Or(c.Sync.WaitingFor, sync.Reason)
	if last := c.Sync.LastReported; last != "" && last != sync.Result {
		sync.Reason = "last reported as " + string(last)
	}
	if success := c.FailsOneOfManySince(); success != "" {
		fmt.Fprintf(a.Out, "  sync: %s for one of the commits since %.12s\n", a.Clean(describeResult(sync)), a.Clean(success))
		fmt.Fprintf(a.Out, "  newest commit: %s\n", a.Clean(describeCommit(c.Sync.Attempted)))
	} else {
		fmt.Fprintf(a.Out, "  sync: %s for commit %s\n", a.Clean(describeResult(sync)), a.Clean(describeCommit(c.Sync.Attempted)))
	}
	if held := c.Sync.Held; held != nil && held.Hash != c.Sync.Attempted.Hash {
		fmt.Fprintf(a.Out, "  held commit: %s\n", a.Clean(describeCommit(*held)))
	}
	if failed := c.Sync.Failed; failed != nil && c.Sync.Held == nil {
		fmt.Fprintf(a.Out, "  failed commit: %s\n", a.Clean(describeCommit(*failed)))
	}
	if last := c.Sync.LastSuccessful; last != nil && last.Hash != c.Sync.Attempted.Hash {
		fmt.Fprintf(a.Out, "  last successful commit: %s\n", a.Clean(describeCommit(*last)))
	}
	if isFrozen(a, c) {
		fmt.Fprintf(a.Out, "  freeze: %s\n", a.Clean(describeFreeze(c.Freeze)))
	}
	if c.Checkout != nil {
		fmt.Fprintf(a.Out, "  checkout: %s\n", a.Clean(c.Checkout.String()))
	}
}

func describeFreeze(f *status.Freeze) string {
	text := "no change starts until " + f.Until.UTC().Format(time.RFC3339)
	if f.Reason == "" {
		return text
	}
	return text + " (" + f.Reason + ")"
}

func describeResult(o clusterstate.CommitOutcome) string {
	if o.Reason == "" {
		return string(o.Result)
	}
	return fmt.Sprintf("%s (%s)", o.Result, o.Reason)
}

func describeCommit(c clusterstate.Commit) string {
	if c.Subject == "" {
		return ShortCommit(c.Hash)
	}
	return fmt.Sprintf(`%s "%s" by %s`, ShortCommit(c.Hash), c.Subject, c.Author)
}

func describeCAs(cas []status.CAStatus) string {
	var dates []string
	for _, ca := range cas {
		date, _, _ := strings.Cut(ca.ExpiresAt, "T")
		dates = append(dates, ca.Name+" "+date)
	}
	return "CA expiry: " + strings.Join(dates, ", ")
}

func describeAge(f status.Freshness) string {
	text := fmt.Sprintf("confirmed %s ago", time.Duration(f.AgeSeconds)*time.Second)
	switch {
	case f.Observed && !f.Agentless:
		text = "machines observed just now"
	case f.Observed:
		text = fmt.Sprintf("machines observed just now; nothing has run since 'ichor apply' ended %s ago", time.Duration(f.AgeSeconds)*time.Second)
	case f.ConfirmedAt == "":
		text = "age unknown"
	case f.Once:
		text += " by 'ichor apply' or 'ichor agent --once'"
	case f.Problem == "":
		text += " by the agent's heartbeat"
	}
	if f.Problem != "" && !f.AgentDown { // Otherwise it is among the problems.
		text += "; " + f.Problem
	}
	if listed := f.Agentless && f.Stale; f.NotObserved != "" && !listed {
		text += "; cannot observe the machines: " + f.NotObserved
	}
	return text
}

// mostOperations is how many operations that are over a table names.
const mostOperations = 5

// printOperationStatus prints a line an operation: those that go on or wait, and the last few that are over. What was said of a
// machine already isn't said again.
func printOperationStatus(a *cli.App, c status.ClusterStatus, said map[string]bool) {
	var shown []status.OperationStatus
	ended := 0
	for _, op := range slices.Backward(c.Operations) {
		if op.FinishedAt != "" {
			if ended++; ended > mostOperations {
				continue
			}
		}
		shown = append(shown, op)
	}
	if len(shown) == 0 {
		return
	}
	slices.Reverse(shown)
	fmt.Fprintln(a.Out)
	table := a.Table("STARTED", "TYPE")
	fmt.Fprintln(table, "  OPERATION\tTYPE\tTARGET\tPHASE\tSTEP\tSTARTED")
	for _, op := range shown {
		phase, step := op.Phase, clusterstate.StepName(op.Step)
		if clusterstate.OperationPhase(op.Phase).Over() {
			step = ""
		}
		if op.Phase == "Refused" && op.FailureReason != "" {
			phase += " (" + op.FailureReason + ")"
		}
		fmt.Fprintf(table, "  %s\t%s\t%s\t%s\t%s\t%s\n", a.Clean(op.Name), a.Clean(strings.TrimSpace(op.Kind+" "+op.Action)), a.Clean(op.Target), a.Clean(phase),
			a.Clean(cmp.Or(step, "-")), a.Clean(cmp.Or(op.StartedAt, "-")))
	}
	table.Flush()
	for _, op := range shown {
		if op.Message != "" && !said[op.Message] && !explainedElsewhere(c, op) {
			fmt.Fprintf(a.Out, "  %s: %s\n", a.Clean(op.Name), a.Clean(op.Message))
		}
		if op.Phase == string(clusterstate.OperationRefused) {
			a.Printer(a.Out, "    ").Remedies(c.Renderer("").Complete(reason.Refusal.Of(op.FailureReason).Remedies))
		}
		if op.WayOut != "" {
			cli.PrintCommand(a.Out, "  %s: to finish it manually, stop the agent and run: %s", a.Clean(op.Name), a.Clean(op.WayOut))
		}
	}
	if ended > mostOperations {
		fmt.Fprintf(a.Out, "  %s not shown; see 'ichor operation list'\n", plural.Count(ended-mostOperations, "more finished operation"))
	}
	if c.OperationsRefusedMore > 0 {
		fmt.Fprintf(a.Out, "  %s not shown; see the audit log\n", plural.Count(c.OperationsRefusedMore, "older refused operation"))
	}
}

// printBackupStatus prints a line a backup, and its sentence.
func printBackupStatus(a *cli.App, backups []status.BackupStatus) {
	if len(backups) == 0 {
		return
	}
	fmt.Fprintln(a.Out)
	table := a.Table("READY", "LAST DRILL")
	fmt.Fprintln(table, "  BACKUP\tREADY\tREASON\tLAST SUCCESS\tSNAPSHOTS\tLAST DRILL")
	for _, b := range backups {
		drilled := "(none)"
		if b.Drill != nil {
			drilled = map[bool]string{true: "passed ", false: "failed "}[b.Drill.Passed] + b.Drill.At.UTC().Format(time.RFC3339)
		}
		success := cmp.Or(b.LastSuccess, "(none)")
		fmt.Fprintf(table, "  %s\t%s\t%s\t%s\t%d\t%s\n", a.Clean(b.Name), truthText(b.Ready, b.Reason == "Unknown"), a.Clean(b.Reason), a.Clean(success), b.Available(), drilled)
	}
	table.Flush()
	for _, b := range backups {
		if !b.Ready && reason.Backup.Of(b.Reason).Severity < reason.Fault { // A fault is among the problems.
			fmt.Fprintf(a.Out, "  %s: %s\n", a.Clean(b.Name), a.Clean(b.Message))
		}
	}
}

// ShortCommit is the beginning of a commit's name, fit for a terminal: a state whose seal isn't checked may hold anything.
func ShortCommit(commit string) string {
	commit = printable.Text(commit)
	if len(commit) > 12 {
		return commit[:12]
	}
	return cmp.Or(commit, "(none)")
}

// explainedElsewhere reports whether an operation's message adds nothing to its row and the problems.
func explainedElsewhere(c status.ClusterStatus, op status.OperationStatus) bool {
	return op.Phase == string(clusterstate.OperationCompleted) ||
		slices.ContainsFunc(c.Problems, func(p status.Problem) bool { return p.Kind == "operation" && p.Subject.Name == op.Name })
}
