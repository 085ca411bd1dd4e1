package keeper

import (
	"fmt"
	"strings"
	"time"

	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
)

// behind is how far this machine's clock may run behind the latest time in the state before that is said.
const behind = 5 * time.Minute

// situation is what a verdict rests on.
type situation struct {
	Order order
	// Hold is why nothing is done at the moment; its reason is empty when it isn't so.
	Hold Verdict
	// Memory is what the state remembers, with the verdict before.
	Memory clusterstate.BackupState
	// Now is never behind Latest, the latest time in the state; Clock is what this machine's clock says.
	Now, Latest, Clock time.Time
	Seen               Seen
}

// Seen is this process's latest observation of a destination.
type Seen struct {
	// Looked is the time of the observation, or zero if there is none.
	Looked time.Time
	// Problem is why the observation failed. Its Reason is empty on success.
	Problem           Verdict
	Marker            bool
	Foreign, Unlisted []string
	// NoDelete is set if the credentials lack the delete permission, which prevents pruning.
	NoDelete bool
	// FilesProblem is why the copy of the cluster's files is not current, or "".
	FilesProblem string
}

// Verdict is a status reason and message.
type Verdict struct{ Reason, Message string }

// judge says how a backup stands.
func judge(s situation) clusterstate.Condition {
	before := readout.Of(s.Memory.Ready)
	ready, v := s.verdict()
	if s.Seen.Looked.IsZero() && seenThere(before.Reason) && s.Hold.Reason == "" && !s.Order.Suspended {
		return before // until it was looked at again
	}
	c := clusterstate.Condition{Type: "Ready", Status: ready, Reason: v.Reason, Message: diag.New(v.Message), Since: before.Since}
	if before.Reason != c.Reason || before.Status != c.Status || c.Since.IsZero() {
		c.Since = s.Now
	}
	return c
}

// seenThere says whether a reason is about what was seen at the destination, and stands nowhere else in the state.
func seenThere(reason string) bool {
	switch reason {
	case "CredentialsUnreadable", "DestinationUnusable", "IndexForged", "RestoreInProgress", "ForeignSnapshots", reasonDirectoryMissing, "FilesNotCopied":
		return true
	}
	return false
}

func (s situation) verdict() (bool, Verdict) {
	m := s.Memory
	faults := s.faults()
	switch {
	case s.Order.Suspended:
		return false, Verdict{"Suspended", "suspended in Git: no snapshots, drills or pruning" + s.newest()}
	case s.Hold.Reason != "":
		return false, s.Hold
	case s.Seen.Problem.Reason != "":
		return false, s.Seen.Problem
	case s.Seen.Marker:
		return false, Verdict{"RestoreInProgress", "a restore is in progress: snapshots, drills and pruning are " +
			"paused until it ends"}
	case len(faults) > 0:
		for _, other := range faults[1:] {
			if other.Reason != "DrillFailed" { // The status lists that one by itself.
				faults[0].Message += fmt.Sprintf("; also (%s): %s", other.Reason, other.Message)
			}
		}
		return false, faults[0]
	case m.LastSuccess.IsZero():
		return false, Verdict{"Pending", "no snapshot is stored yet; taking the first one"}
	}
	return true, Verdict{"Succeeded", s.wellDone()}
}

// faults returns everything that is wrong with a reachable destination. That snapshots fail comes first.
func (s situation) faults() (list []Verdict) {
	m := s.Memory
	switch {
	case s.Clock.Add(behind).Before(s.Latest):
		list = append(list, Verdict{"ClockBehind", fmt.Sprintf("the local clock (%s) is behind the state (%s), so no "+
			"snapshot is due until it catches up; correct the clock, or wait if an earlier agent's clock was wrong", stamped(s.Clock), stamped(s.Latest))})
	case s.stale():
		list = append(list, Verdict{"Stale", s.staleness()})
	case m.LastError != diag.None:
		list = append(list, Verdict{m.LastReason, display.Text(m.LastError) + s.newest()})
	case m.LastSuccess.IsZero() && !m.LastPrune.IsZero(): // Pruning follows each snapshot, so this backup is not new.
		list = append(list, Verdict{"NoSnapshot", "the destination has no usable snapshot, so a new one is due now"})
	}
	if len(s.Seen.Foreign) > 0 {
		list = append(list, Verdict{"ForeignSnapshots", fmt.Sprintf("%s not from this cluster (first: %s), so snapshots "+
			"continue but pruning is stopped; move them away, or give this backup its own prefix",
			plural.Of(len(s.Seen.Foreign), "snapshot under the prefix is", "snapshots under the prefix are"), s.Seen.Foreign[0])})
	}
	switch missing, lost := marked(m.Snapshots); {
	case len(lost) > 0:
		list = append(list, Verdict{"SnapshotsMissing", fmt.Sprintf("the index no longer lists %s (first: %s) that Ichor "+
			"did not prune, so it was deleted or replaced by an older version; check who can write to the destination, and its "+
			"lifecycle rules; this is reported until retention would have pruned them",
			plural.Of(len(lost), "stored snapshot", "stored snapshots"), lost[0])})
	case len(missing) > 0:
		list = append(list, Verdict{"SnapshotsMissing", fmt.Sprintf("%s missing from the destination or replaced (first: %s); "+
			"check who can write to the destination; this is reported until retention would have pruned them",
			plural.Of(len(missing), "stored snapshot is", "stored snapshots are"), missing[0])})
	}
	if why := s.Seen.FilesProblem; why != "" {
		list = append(list, Verdict{"FilesNotCopied", "cannot update the copy of the cluster's files: " + why})
	}
	if m.Drill != nil && !m.Drill.Passed {
		list = append(list, Verdict{"DrillFailed", fmt.Sprintf("the drill could not restore snapshot %s: %s; drill an "+
			"older one (ichor backup drill), and find the cause before you need a restore", m.Drill.Snapshot, display.Text(m.Drill.Problem))})
	}
	return list
}

func (s situation) stale() bool {
	if s.Memory.LastSuccess.IsZero() {
		return false
	}
	at := s.Order.Schedule.StaleAt(s.Memory.LastSuccess)
	return !at.IsZero() && !s.Now.Before(at)
}

func (s situation) staleness() string {
	text := "the newest snapshot is older than 2.5 intervals" + s.newest()
	if s.Memory.LastError != diag.None {
		return text + "; the last attempt failed: " + display.Text(s.Memory.LastError)
	}
	return text
}

// newest says of when the newest snapshot is.
func (s situation) newest() string {
	if s.Memory.LastSuccess.IsZero() {
		return "; the destination has no usable snapshot"
	}
	return "; the newest snapshot is from " + stamped(s.Memory.LastSuccess)
}

func (s situation) wellDone() string {
	m := s.Memory
	parts := []string{"the newest snapshot is from " + stamped(m.LastSuccess)}
	if m.Drill != nil {
		parts = append(parts, fmt.Sprintf("a drill restored %s (%d keys)", m.Drill.Snapshot, m.Drill.Keys))
	}
	if m.DrillProblem != diag.None {
		parts = append(parts, "the last drill could not run: "+display.Text(m.DrillProblem))
	}
	if m.PruneProblem != diag.None {
		parts = append(parts, "pruning is incomplete: "+display.Text(m.PruneProblem))
	}
	if s.Seen.NoDelete {
		parts = append(parts, "pruning is off because the credentials cannot delete")
	}
	if n := len(s.Seen.Unlisted); n > 0 {
		parts = append(parts, fmt.Sprintf("ignoring %s marked as this cluster's but not in the index (first: %s)", plural.Of(n, "object", "objects"), s.Seen.Unlisted[0]))
	}
	return strings.Join(parts, "; ")
}

// marked gives the names of the snapshots that the bucket lost, and of those that the index lost.
func marked(list []clusterstate.BackupSnapshot) (missing, lost []string) {
	for _, s := range list {
		switch {
		case s.Deleting:
		case s.Lost:
			lost = append(lost, s.Name)
		case s.Missing:
			missing = append(missing, s.Name)
		}
	}
	return missing, lost
}

func stamped(t time.Time) string { return t.UTC().Format(time.RFC3339) }
