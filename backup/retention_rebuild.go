package backup

import (
	"slices"
	"time"
)

// keptForRebuilds returns the snapshots that are kept for a recent rebuild, with the time of the new
// cluster's first snapshot. They are the previous cluster's last one and its last drilled one.
//
// The state knows only its own last rebuild, at recorded. Others show in the index as a revision that
// falls. The first snapshot of the new cluster is kept as well, because it is that evidence.
func keptForRebuilds(newestFirst []Snapshot, recorded time.Time) map[string]time.Time {
	ordinary := slices.DeleteFunc(slices.Clone(newestFirst), func(s Snapshot) bool { return s.PreRestore || s.Deleting || s.Missing })
	kept := map[string]time.Time{}
	for n := len(ordinary) - 1; n > 0; n-- {
		last, first := ordinary[n], ordinary[n-1]
		fell := first.Revision > 0 && first.Revision < last.Revision
		rebuilt := fell || last.Time.Before(recorded) && !first.Time.Before(recorded)
		if !rebuilt || newestFirst[0].Time.Sub(first.Time) >= undoLife {
			continue
		}
		_, drilled := newestOf(ordinary[n:])
		for _, name := range []string{first.Name, last.Name, drilled} {
			kept[name] = first.Time
		}
	}
	return kept
}
