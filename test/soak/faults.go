package soak

import "slices"

// harmlessEvents are counted beside the faults, but are ordinary work.
var harmlessEvents = []string{
	"printed remedy run", "version raised", "version reverted", "quota raised", "DaemonSet update", "hold accepted",
	"restore signed", "rotation signed", "rotation finished", "cluster shutdown signed", "cluster shut down", "pause signed",
}

// perCallFaults are counted for each call that one fault affects.
var perCallFaults = []string{"git away", "machine: answer lost", "store 503", "store hangs", "stale listing"}

// countFaults returns how many faults the history has had. The caller holds the world's lock.
func (w *World) countFaults() (count int) {
	for kind, times := range w.faults {
		switch {
		case slices.Contains(harmlessEvents, kind):
		case slices.Contains(perCallFaults, kind):
			count++
		default:
			count += times
		}
	}
	return count
}
