package progress

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/reconcile/runop"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Tracker turns successive statuses of clusters into frames and events. It does no I/O.
type Tracker struct {
	// Only, if set, are the digests of the operations to follow. Other work is then not shown.
	Only []string
	// Clusters is how many are followed. With several, each subject gets its cluster's name.
	Clusters int
	// Lacks, if set, reports whether a cluster has yet to begin with the awaited commit.
	Lacks func(*status.ClusterStatus) bool
	// Foreground is set if this process does the work, which then stops with it.
	Foreground bool

	clusters map[string]*cluster
	// released is set once the user was told to stop watching, until there is a machine to change again.
	released bool
}

type cluster struct {
	frame Frame
	// changing has the machines whose change has not been seen to finish.
	changing map[string]change
	// concerned has the machines that have not been Ready at some time.
	concerned map[string]bool
	// operations counts the finished steps of each operation. stopped has the phases of those that do not run.
	operations map[string]int
	stopped    map[string]string
	problems   map[string]bool
	snapshots  map[string]string
	// faultyAtFirst are the machines that had a problem when the work began.
	faultyAtFirst []string
	// bootstrapWait is the last reason that was printed for an etcd that has not started.
	bootstrapWait string
	// finishing is set while no machine of the cluster is left to change.
	finishing bool
}

type change struct {
	since       time.Time
	goal, talos string
	// doubtful is set once the change has met a problem or observe mode, which may end it short of its goal.
	doubtful bool
}

// outcome describes a machine that is Ready again. An upgrade may have been given up, so only the machine's own report counts.
func (c change) outcome(m status.MachineStatus, now time.Time) Event {
	took := now.Sub(c.since).Truncate(time.Second)
	if c.talos != "" && c.talos != m.TalosVersion {
		return Event{fmt.Sprintf("%s was not upgraded to Talos %s; it is Ready with %s (%s)", m.Name, c.talos, m.TalosVersion, took), Started}
	}
	if c.doubtful && c.goal != "" {
		return Event{fmt.Sprintf("%s is Ready again, and runs Talos %s (%s)", m.Name, m.TalosVersion, took), Started}
	}
	if c.goal == "" || c.goal == status.GoalTalos {
		c.goal = "Talos " + m.TalosVersion
	}
	return Event{Text: fmt.Sprintf("%s is Ready with %s (%s)", m.Name, c.goal, took)}
}

// Observe returns the frame of all clusters, and what has happened in this one since its last status.
// givesUp is when the command stops waiting, or zero.
func (t *Tracker) Observe(c status.ClusterStatus, now, givesUp time.Time) (Frame, []Event) {
	known, first := t.cluster(c.Name)
	known.frame = Frame{}
	events := known.followOperations(c, t.Only, first)
	if t.Only == nil {
		events = slices.Concat(events, known.followMachines(c, now), known.followBackups(c, first))
		known.frame.Label, known.frame.Done, known.frame.Total = known.count(c)
	}
	if first {
		known.faultyAtFirst = faultyMachines(c)
	}
	events = append(events, known.followProblems(c, now, first && t.Only == nil || t.repairs(c, known))...)
	events = append(events, t.followSettling(c, known)...)
	if why := t.awaited(c); len(known.frame.Rows) == 0 && why != "" {
		known.frame.Rows = []Row{{c.Name, stepWaiting, why, waitLimit(c, givesUp)}}
	}
	for n := range events {
		events[n].Text = t.prefix(c.Name) + events[n].Text
	}
	return t.Frame(), events
}

// followSettling shows the time after the last machine, and says once that nobody has to watch it.
func (t *Tracker) followSettling(c status.ClusterStatus, k *cluster) []Event {
	end := c.SettlesAt()
	settles := !end.IsZero() && len(k.frame.Rows) == 0
	lacksCommit := t.Lacks != nil && t.Lacks(&c)
	k.finishing = !lacksCommit && (settles || c.Verdict.Status == status.VerdictOK)
	if !k.finishing {
		t.released = false
	}
	if !settles {
		return nil
	}
	k.frame.Rows = []Row{{Subject: c.Name, Step: stepWatching, Limit: Limit{end, "done"}}}
	if t.released || !t.allFinishing() {
		return nil
	}
	t.released = true
	events := []Event{{"no machine is left to change, so you can stop watching", Started}}
	if t.Foreground {
		events = append(events, Event{"after Ctrl-C, the next 'ichor apply' finishes the workload check", Started})
	}
	return events
}

func (t *Tracker) allFinishing() bool {
	for _, k := range t.clusters {
		if !k.finishing {
			return false
		}
	}
	return len(t.clusters) >= t.Clusters
}

// waitLimit returns whichever ends a cluster's wait first.
func waitLimit(c status.ClusterStatus, givesUp time.Time) Limit {
	gate := c.GateDeadline()
	if !gate.IsZero() && (givesUp.IsZero() || gate.Before(givesUp)) {
		return TimesOut(gate)
	}
	return GivesUp(givesUp)
}

// awaited says what a cluster waits for when no machine or operation has a row, or returns "".
func (t *Tracker) awaited(c status.ClusterStatus) string {
	if !c.Ready {
		return withoutCounts(c.Awaited())
	}
	for _, digest := range t.Only {
		if !slices.ContainsFunc(c.Operations, func(op status.OperationStatus) bool { return op.Digest == digest }) {
			return "the operation has not been accepted yet"
		}
	}
	if c.Sync.Result == clusterstate.ResultPending {
		return c.Sync.Message
	}
	return ""
}

// Wait returns the frame of all clusters, in which one has nothing but a wait.
func (t *Tracker) Wait(name, why string, givesUp time.Time) Frame {
	known, _ := t.cluster(name)
	known.frame = Frame{Rows: []Row{{name, stepWaiting, why, GivesUp(givesUp)}}}
	return t.Frame()
}

func (t *Tracker) cluster(name string) (known *cluster, first bool) {
	if t.clusters == nil {
		t.clusters = map[string]*cluster{}
	}
	if t.clusters[name] == nil {
		t.clusters[name] = &cluster{changing: map[string]change{}, concerned: map[string]bool{},
			operations: map[string]int{}, stopped: map[string]string{}, snapshots: map[string]string{}}
	}
	return t.clusters[name], t.clusters[name].problems == nil
}

func (t *Tracker) prefix(name string) string {
	if t.Clusters > 1 {
		return name + ": "
	}
	return ""
}

// Frame returns the latest frame of all clusters.
func (t *Tracker) Frame() (all Frame) {
	for _, name := range slices.Sorted(maps.Keys(t.clusters)) {
		one := t.clusters[name].frame
		for _, row := range one.Rows {
			if row.Subject != name {
				row.Subject = t.prefix(name) + row.Subject
			}
			all.Rows = append(all.Rows, row)
		}
		if all.Label != "" && one.Label != "" && all.Label != one.Label {
			one.Label = "steps"
		}
		all.Label, all.Done, all.Total = cmp.Or(one.Label, all.Label), all.Done+one.Done, all.Total+one.Total
	}
	if all.Done == all.Total { // The work has not begun, or is not that of machines, so a full bar would mislead.
		all.Label, all.Done, all.Total = "", 0, 0
	}
	return all
}

// count leaves out the machines that have been Ready all along, because the work does not concern them.
func (k *cluster) count(c status.ClusterStatus) (label string, done, total int) {
	if u := c.Upgrade; u != nil && u.Left > 0 && u.Stage == "Talos" {
		return "machines upgraded", u.Done, u.Done + u.Left
	} else if u != nil && u.Left > 0 {
		return "components upgraded", u.Done, u.Done + u.Left
	}
	for _, m := range c.Machines {
		member := m.Reason != "NotApproved" && !m.Removed
		alwaysReady := m.Ready && !k.concerned[m.Name]
		if !member || alwaysReady {
			continue
		}
		k.concerned[m.Name] = true
		total++
		if m.Ready {
			done++
		}
	}
	return "machines done", done, total
}

// startup has the steps of a machine that has no change in flight, by its reason.
var startup = map[string]string{
	"Configuring": "installing Talos", "Booting": "booting", "WaitingForBootstrap": "waiting for etcd", "Bootstrapping": "bootstrapping etcd",
	"Joining": "joining etcd", "Mending": "repairing its etcd join", "Stabilizing": "proving that it stays healthy", "CheckingWorkloads": "checking its workloads",
}

func (k *cluster) followMachines(c status.ClusterStatus, now time.Time) (events []Event) {
	for _, m := range c.Machines {
		was, changing := k.changing[m.Name]
		troubled := slices.ContainsFunc(c.Problems, func(p status.Problem) bool {
			return slices.Contains(p.Machines, m.Name) || len(p.Machines) == 0 && p.Reason == m.Reason // A problem of etcd names no machine.
		})
		if was.doubtful = was.doubtful || troubled && m.Work.Step == "" || c.Observing; changing {
			k.changing[m.Name] = was
		}
		if m.Reason == "Bootstrapping" && m.Message != k.bootstrapWait {
			k.bootstrapWait = m.Message
			events = append(events, Event{Text: m.Message})
		}
		step := cmp.Or(m.Work.Step, startup[m.Reason])
		if step == "" && !troubled && reason.Status.Of(m.Reason).Severity >= reason.Fault {
			step = "starting" // Without a problem, this is expected downtime.
		}
		switch {
		case step != "":
			if m.Work.Step != "" || changing || !m.Managed || m.Reason == "Configuring" || m.Reason == "Joining" {
				k.changing[m.Name] = change{cmp.Or(was.since, now), cmp.Or(m.Work.Goal, was.goal), cmp.Or(m.Work.Talos, was.talos), was.doubtful && m.Work.Step == ""}
			}
			k.frame.Rows = append(k.frame.Rows, Row{m.Name, step, calm(display.Cause(m.Diagnose())), TimesOut(c.MachineDeadline(m))})
		case changing && m.Ready:
			events = append(events, was.outcome(m, now))
			delete(k.changing, m.Name)
		}
	}
	return events
}

func (k *cluster) followOperations(c status.ClusterStatus, only []string, first bool) (events []Event) {
	for _, op := range c.Operations {
		phase, named := clusterstate.OperationPhase(op.Phase), slices.Contains(only, op.Digest)
		active := phase == clusterstate.OperationRunning || phase == clusterstate.OperationPending
		if only != nil && !named {
			continue
		}
		if first && !named && !active || k.stopped[op.Digest] == op.Phase {
			k.operations[op.Digest], k.stopped[op.Digest] = max(len(op.Steps)-1, 0), op.Phase
			continue
		}
		subject := cmp.Or(strings.TrimSpace(op.Action+" "+op.Target), op.Name)
		if op.Action == "" {
			subject = op.Name
		}
		delete(k.stopped, op.Digest)
		for n := k.operations[op.Digest]; n < len(op.Steps)-1; n++ {
			from, _ := time.Parse(time.RFC3339, op.Steps[n].At) // The state has valid times.
			to, _ := time.Parse(time.RFC3339, op.Steps[n+1].At)
			events = append(events, Event{Text: fmt.Sprintf("%s: finished step %q (%s)", subject, clusterstate.StepName(op.Steps[n].Name), to.Sub(from))})
		}
		if k.operations[op.Digest] = max(len(op.Steps)-1, 0); active {
			row := Row{subject, stepWaiting, calm(display.Cause(op.Diagnose())), TimesOut(c.OperationDeadline(op))}
			if op.Step != "" {
				row.Step = fmt.Sprintf("at step %q", clusterstate.StepName(op.Step))
			}
			k.frame.Rows = append(k.frame.Rows, row)
			continue
		}
		k.stopped[op.Digest] = op.Phase
		end := Event{runop.Sentence(op), Failed}
		if phase == clusterstate.OperationPaused { // Its problem has the cause.
			end.Text = runop.Sentence(status.OperationStatus{Phase: op.Phase, Step: op.Step})
		}
		if len(only) != 1 {
			end.Text = subject + ": " + end.Text
		}
		if phase == clusterstate.OperationCompleted || phase == clusterstate.OperationShutDown {
			end.Kind = Finished
		}
		events = append(events, end)
	}
	return events
}

// followBackups does not say who stored a snapshot, because another computer may share the destination.
func (k *cluster) followBackups(c status.ClusterStatus, first bool) (events []Event) {
	for _, b := range c.Backups {
		if !first && b.LastSuccess != "" && b.LastSuccess != k.snapshots[b.Name] {
			events = append(events, Event{Text: fmt.Sprintf("backup %s has a new snapshot", b.Name)})
		}
		k.snapshots[b.Name] = b.LastSuccess
	}
	return events
}

func faultyMachines(c status.ClusterStatus) (names []string) {
	for _, p := range c.Problems {
		names = append(names, p.Machines...)
	}
	return names
}

// repairs reports whether a followed operation acts on a machine that was faulty before. Its faults change
// as it reboots, and only the end of the operation says whether the repair has worked.
func (t *Tracker) repairs(c status.ClusterStatus, k *cluster) bool {
	return slices.ContainsFunc(c.Operations, func(op status.OperationStatus) bool {
		return slices.Contains(t.Only, op.Digest) && slices.Contains(k.faultyAtFirst, op.Target)
	})
}

// followProblems reports each new fault once. quiet is set for those that the user knows, or that a final status shows.
func (k *cluster) followProblems(c status.ClusterStatus, now time.Time, quiet bool) (events []Event) {
	open := map[string]bool{}
	for _, p := range c.Problems {
		text := fmt.Sprintf("%s (%s)", p.Title, p.Reason)
		urgent := p.Severity >= reason.Fault || p.Reason == "WorkloadsWorse"
		if !urgent || open[text] || p.Kind == "operation" {
			continue
		}
		open[text] = true
		if !quiet && !k.problems[text] && p.FollowsFrom == "" {
			events = append(events, Event{text + waitNote(p, now), Failed})
		}
	}
	// Work that is under way stands still without an agent.
	if f := c.Freshness; f != nil && !f.Running && f.Problem != "" && len(k.frame.Rows) > 0 {
		if open[f.Problem] = true; !k.problems[f.Problem] {
			events = append(events, Event{f.Problem, Failed})
		}
	}
	k.problems = open
	return events
}

// waitNote describes a problem that the command will wait out, so that the user can act sooner.
func waitNote(p status.Problem, now time.Time) string {
	left := p.TimeLeft(now)
	if left == 0 {
		return ""
	}
	return fmt.Sprintf(": %s (times out in %s); 'ichor status' lists your choices", FirstClause(p.Cause), left)
}

var (
	counts = regexp.MustCompile(`^\w+: \d+ of \d+[^;]*; (waiting: )?`)
	// firstClause matches up to a semicolon outside parentheses.
	firstClause = regexp.MustCompile(`^(\(.*\)|[^;])*`)
	expected    = strings.NewReplacer("is unreachable", "does not respond yet", "is unhealthy", "is not healthy yet")
)

// FirstClause returns a status message without its advice, which would alarm during normal work.
func FirstClause(message string) string { return firstClause.FindString(message) }

// calm words a status message for work that is going as planned.
func calm(message string) string { return expected.Replace(withoutCounts(message)) }

// withoutCounts removes the progress of an upgrade, which the bar shows.
func withoutCounts(message string) string { return counts.ReplaceAllString(message, "") }
