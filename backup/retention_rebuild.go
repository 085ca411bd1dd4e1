package backup

import "slices"

// keepsOfPrevious reports whether s is the newest, or the newest drilled, snapshot from before a recent rebuild.
func (g Guard) keepsOfPrevious(newestFirst []Snapshot, s Snapshot) bool {
	if !s.Time.Before(g.Rebuilt) || newestFirst[0].Time.Sub(g.Rebuilt) >= undoLife {
		return false
	}
	first := slices.IndexFunc(newestFirst, func(other Snapshot) bool { return other.Time.Before(g.Rebuilt) })
	newest, drilled := newestOf(newestFirst[first:])
	return s.Name == newest || s.Name == drilled
}
