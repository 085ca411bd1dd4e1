package recovery

import "ichor.maesh.dev/statefile"

// LastTarget returns the machine that the previous restore recovered on, or "". The marker knows only
// of restores from its destination and the record only of those that reached the state, so the newer
// one counts. Either may be nil.
func LastTarget(marker *Marker, record *statefile.RestoreRecord) string {
	switch {
	case record != nil && (marker == nil || record.At.After(marker.Began)):
		return record.Target
	case marker != nil:
		return marker.Target
	}
	return ""
}
