package backup

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Retention selects the snapshots to keep. A snapshot is kept if any rule matches.
type Retention struct {
	// Last is the number of most recent snapshots to keep.
	Last int
	// Daily and Weekly are the number of UTC days and ISO weeks whose newest snapshot is kept.
	// Periods without a snapshot do not count.
	Daily, Weekly int
}

// Guard protects snapshots from pruning.
type Guard struct {
	// Past is when etcd was last bootstrapped, restored or adopted. Older snapshots are kept until
	// a drill shows that a newer one is usable.
	Past time.Time
	// Named maps each snapshot that a restore needs to the name of that restore.
	Named map[string]string
	// Rebuilt is when an empty etcd last replaced an earlier one, or zero.
	Rebuilt time.Time
}

// undoLife is how long a requested, pre-upgrade or pre-restore snapshot is kept. It is measured against
// the newest snapshot, since pruning follows a backup.
const undoLife = 7 * 24 * time.Hour

// keptUntil returns the earliest time at which such a snapshot is pruned.
func keptUntil(taken time.Time) string { return taken.Add(undoLife).UTC().Format(time.RFC3339) }

// ReplacedNote returns the part of a restore's result that names its pre-restore snapshot.
func ReplacedNote(name string, taken time.Time) string {
	return fmt.Sprintf("the replaced database was stored as %s, which is kept until at least %s", name, keptUntil(taken))
}

// Prune returns the snapshots to delete, oldest first, and the reasons why others outlive the
// retention policy. It considers only the index entries in list, which may be in any order.
func Prune(list []Snapshot, r Retention, g Guard) (doomed []string, kept []string) {
	newestFirst := slices.Clone(list)
	slices.SortFunc(newestFirst, func(a, b Snapshot) int { return strings.Compare(b.Name, a.Name) })
	wanted := wantedBy(newestFirst, r)
	newest, drilled := newestOf(newestFirst)
	rebuilds := keptForRebuilds(newestFirst, g.Rebuilt)
	for _, s := range slices.Backward(newestFirst) {
		recent := newestFirst[0].Time.Sub(s.Time) < undoLife
		switch {
		case s.Deleting:
			doomed = append(doomed, s.Name)
		case wanted[s.Name]:
		case g.Named[s.Name] != "":
			kept = append(kept, fmt.Sprintf("keeping %s: %s will restore it", s.Name, g.Named[s.Name]))
		case s.Name == newest, s.PreRestore && s.Name > newest:
			kept = append(kept, fmt.Sprintf("keeping %s: it is the newest", s.Name))
		case s.PreUpgrade && recent:
			kept = append(kept, fmt.Sprintf("keeping %s until %s: it precedes an upgrade", s.Name, keptUntil(s.Time)))
		case s.PreRestore && recent:
			kept = append(kept, fmt.Sprintf("keeping %s until %s: it precedes a restore", s.Name, keptUntil(s.Time)))
		case s.Requested && recent:
			kept = append(kept, fmt.Sprintf("keeping %s until %s: it was requested", s.Name, keptUntil(s.Time)))
		case !rebuilds[s.Name].IsZero():
			kept = append(kept, fmt.Sprintf("keeping %s until %s: etcd was rebuilt, or its revision fell", s.Name, keptUntil(rebuilds[s.Name])))
		case s.Name == drilled:
			kept = append(kept, fmt.Sprintf("keeping %s: it is the newest that passed a drill", s.Name))
		case s.Time.Before(g.Past) && !provedSince(newestFirst, g.Past):
			kept = append(kept, fmt.Sprintf("keeping %s: it is older than the last bootstrap or restore (%s), and no "+
				"newer one has been drilled",
				s.Name, g.Past.UTC().Format(time.RFC3339)))
		default:
			doomed = append(doomed, s.Name)
		}
	}
	return doomed, kept
}

// wantedBy applies the three rules.
func wantedBy(newestFirst []Snapshot, r Retention) map[string]bool {
	newestFirst = slices.DeleteFunc(slices.Clone(newestFirst), func(s Snapshot) bool { return s.Deleting })
	wanted := map[string]bool{}
	r.want(newestFirst, wanted)
	// A missing snapshot is reported for as long as it would have been kept. Like a pre-restore one, which may be
	// corrupt, it displaces no other.
	r.want(slices.DeleteFunc(slices.Clone(newestFirst), func(s Snapshot) bool { return s.Missing || s.PreRestore }), wanted)
	return wanted
}

// want adds those of a list that the three rules want.
func (r Retention) want(newestFirst []Snapshot, wanted map[string]bool) {
	for _, s := range newestFirst[:min(max(r.Last, 0), len(newestFirst))] {
		wanted[s.Name] = true
	}
	each := func(count int, period func(time.Time) string) {
		seen := map[string]bool{}
		for _, s := range newestFirst {
			if p := period(s.Time.UTC()); !seen[p] && len(seen) < count {
				seen[p] = true
				wanted[s.Name] = true
			}
		}
	}
	each(r.Daily, func(t time.Time) string { return t.Format(time.DateOnly) })
	each(r.Weekly, func(t time.Time) string {
		year, week := t.ISOWeek()
		return fmt.Sprintf("%d-W%02d", year, week)
	})
}

// newestOf gives the newest snapshot that is known to be there, and the newest of which a drill has passed.
// A pre-restore snapshot displaces neither.
func newestOf(newestFirst []Snapshot) (newest, drilled string) {
	for _, s := range newestFirst {
		if s.Missing || s.Deleting || s.PreRestore {
			continue
		}
		newest = cmp.Or(newest, s.Name)
		if drilled == "" && s.Drill != nil && s.Drill.Passed {
			drilled = s.Name
		}
	}
	return newest, drilled
}

// provedSince says whether a snapshot that is younger, and still there, is known to be good.
func provedSince(newestFirst []Snapshot, past time.Time) bool {
	return slices.ContainsFunc(newestFirst, func(s Snapshot) bool {
		passed := s.Drill != nil && s.Drill.Passed
		usable := !s.Missing && !s.Deleting && !s.PreRestore
		return s.Time.After(past) && passed && usable
	})
}
