package announce

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/clusterstate"
)

const (
	// grace is how long a symptom must last to be announced.
	grace = 5 * time.Minute
	// backupGrace lets a snapshot be retried, which happens after five minutes. The first attempt
	// may only have met a reboot.
	backupGrace = 8 * time.Minute
	// settle is how long a symptom must be gone to count as over, so that flapping is one incident.
	settle = time.Minute
	// An outage that is too short to be announced is remembered for memory, and is announced when it
	// has happened repeats times.
	memory  = 30 * time.Minute
	repeats = 3
)

// finding is a problem that exists now.
type finding struct {
	status.Problem
	// wait is how long it must last to be announced. It is zero for a result, which unlike a symptom
	// cannot pass by itself.
	wait time.Duration
	// context are lines to print before the cause.
	context []string
	// episodes is set if the problem is announced because it keeps returning.
	episodes int
}

// tracker follows the problems of a cluster or of the agent through one observation.
type tracker struct {
	problems []clusterstate.TrackedProblem
	index    map[string]int
	now      time.Time
}

func newTracker(before []clusterstate.TrackedProblem, now time.Time) *tracker {
	t := &tracker{problems: slices.Clone(before), index: map[string]int{}, now: now}
	for n := range t.problems {
		p := &t.problems[n]
		t.index[p.ID] = n
		// A clock that was set back must not postpone a message by more than its wait.
		for _, at := range []*time.Time{&p.Since, &p.Ended, &p.AnnouncedAt} {
			if at.After(now) {
				*at = now
			}
		}
	}
	return t
}

func (t *tracker) of(f finding) *clusterstate.TrackedProblem { return &t.problems[t.index[f.ID]] }

// observe records the findings, and returns those that one new message covers, worst first. A
// problem without a finding ends, unless unknown reports that it may only be hidden.
func (t *tracker) observe(findings []finding, unknown func(clusterstate.TrackedProblem) bool) []finding {
	present := map[string]bool{}
	for _, f := range findings {
		present[f.ID] = true
		t.record(f)
	}
	for n := range t.problems {
		if p := &t.problems[n]; !present[p.ID] && p.Ended.IsZero() && !unknown(*p) {
			p.Ended = t.now
		}
	}
	var opened, waiting []finding
	outage := false
	for _, f := range findings {
		switch p := t.of(f); {
		case p.Incident == "" && f.Kind == status.KindBackup && t.etcdIncident() != "":
			t.announce(f, t.etcdIncident())
		case t.due(f):
			if p.Incident == "" && p.Episodes >= repeats {
				f.episodes = p.Episodes
			}
			opened, outage = append(opened, f), outage || f.Degrades
		case p.Incident == "":
			waiting = append(waiting, f)
		}
	}
	if len(opened) == 0 {
		return nil
	}
	incident := fmt.Sprint(opened[0].ID, " ", t.now.Unix())
	for _, f := range opened {
		t.announce(f, incident)
	}
	// Faults that are present together are one outage, and would otherwise follow within minutes.
	for _, f := range waiting {
		if outage && f.Degrades || slices.ContainsFunc(opened, func(cause finding) bool { return explains(cause, f) }) {
			t.announce(f, incident)
			opened = append(opened, f)
		}
	}
	slices.SortStableFunc(opened, func(a, b finding) int { return status.CompareProblems(a.Problem, b.Problem) })
	return opened
}

// record notes that a problem is present.
func (t *tracker) record(f finding) {
	if _, known := t.index[f.ID]; !known {
		since := t.now
		if start := status.ParseTime(f.Since); !start.IsZero() && start.Before(since) {
			since = start
		}
		t.index[f.ID] = len(t.problems)
		t.problems = append(t.problems, clusterstate.TrackedProblem{ID: f.ID, Kind: string(f.Kind), Since: since, Episodes: 1})
	}
	p := t.of(f)
	if p.Ended.IsZero() {
		return
	}
	gap := t.now.Sub(p.Ended)
	p.Ended, p.GapSeconds = time.Time{}, max(p.GapSeconds, int64(gap/time.Second))
	if gap >= settle {
		p.Since, p.Episodes = t.now, p.Episodes+1
	}
}

// due reports whether a problem is new or worse, and has lasted long enough.
func (t *tracker) due(f finding) bool {
	p := t.of(f)
	if p.Incident == "" {
		return t.now.Sub(p.Since) >= f.wait || f.Degrades && p.Episodes >= repeats
	}
	spread := t.now.Sub(p.AnnouncedAt) >= grace && slices.ContainsFunc(f.Machines, func(name string) bool {
		_, found := slices.BinarySearch(p.Machines, name)
		return !found
	})
	return spread || f.Severity > severityOf(*p) || digest(f.Occurrence) != p.Occurrence
}

func (t *tracker) announce(f finding, incident string) {
	p := t.of(f)
	p.Incident = cmp.Or(p.Incident, incident)
	p.Title, p.Severity, p.Occurrence, p.AnnouncedAt = f.Title, f.Severity.String(), digest(f.Occurrence), t.now
	p.Machines = slices.Compact(slices.Sorted(slices.Values(slices.Concat(p.Machines, f.Machines))))
}

// explains reports whether one problem is the likely cause of another.
func explains(cause, effect finding) bool {
	switch cause.Kind {
	case status.KindEtcd:
		return effect.Kind == status.KindBackup
	case status.KindChange, status.KindOperation:
		return effect.Kind == status.KindMachine && slices.Contains(cause.Machines, effect.Machines[0])
	}
	return false
}

// etcdIncident returns the open incident of a fault that stops etcd, or "".
func (t *tracker) etcdIncident() string {
	for _, p := range t.problems {
		if p.Kind == string(status.KindEtcd) && p.Incident != "" && p.Ended.IsZero() {
			return p.Incident
		}
	}
	return ""
}

// incident summarizes the problems that share a message.
type incident struct {
	// worstOpen is the severity of the worst problem that has not ended, or reason.None.
	worstOpen reason.Severity
	// unsettled is set if a problem may still return, and proved if an event has ended one.
	unsettled, proved bool
}

// resolve forgets what is over, and returns the announced problems among that, worst first. It must
// be the tracker's last step. An incident ends as a whole, unless its worst part ends long before
// the rest. If proved reports that an event has ended one of its problems, the others need not settle.
func (t *tracker) resolve(proved func(clusterstate.TrackedProblem) bool) (resolved []clusterstate.TrackedProblem) {
	incidents := map[string]incident{}
	for _, p := range t.problems {
		i := incidents[p.Incident]
		if p.Ended.IsZero() {
			i.worstOpen = max(i.worstOpen, severityOf(p))
		}
		i.unsettled, i.proved = i.unsettled || !t.goneFor(p, settleTime(p)), i.proved || proved(p)
		incidents[p.Incident] = i
	}
	var kept []clusterstate.TrackedProblem
	for _, p := range t.problems {
		i, longGone := incidents[p.Incident], t.goneFor(p, max(grace, settleTime(p)))
		switch open := i.worstOpen != reason.None; {
		case p.Incident == "" && t.goneFor(p, memory):
		case p.Incident == "":
			kept = append(kept, p)
		case !i.unsettled, i.proved && !open, proved(p) && !p.Ended.IsZero(), open && longGone && severityOf(p) >= i.worstOpen:
			resolved = append(resolved, p)
		default:
			if longGone {
				p.ID = "" // It waits for the incident's recovery, and would be a new problem if it returned.
			}
			kept = append(kept, p)
		}
	}
	t.problems = kept
	slices.SortStableFunc(resolved, func(a, b clusterstate.TrackedProblem) int {
		return status.CompareProblems(status.Problem{Kind: status.ProblemKind(a.Kind), Severity: severityOf(a)},
			status.Problem{Kind: status.ProblemKind(b.Kind), Severity: severityOf(b)})
	})
	return resolved
}

func (t *tracker) goneFor(p clusterstate.TrackedProblem, d time.Duration) bool {
	return !p.Ended.IsZero() && t.now.Sub(p.Ended) >= d
}

// settleTime returns how long a problem must be gone. One that keeps returning must stay away for
// longer than it has before.
func settleTime(p clusterstate.TrackedProblem) time.Duration {
	switch status.ProblemKind(p.Kind) {
	case status.KindChange, status.KindOperation, status.KindBackup, status.KindCertificate:
		return 0
	}
	if p.Episodes == 2 {
		return settle // One earlier outage is no pattern.
	}
	return min(memory, max(settle, 2*time.Duration(p.GapSeconds)*time.Second))
}

func severityOf(p clusterstate.TrackedProblem) (s reason.Severity) {
	_ = s.UnmarshalText([]byte(p.Severity)) // It cannot fail.
	return s
}

// digest shortens a text that is only compared.
func digest(text string) string {
	if text == "" {
		return ""
	}
	return fmt.Sprintf("%.6x", sha256.Sum256([]byte(text)))
}
