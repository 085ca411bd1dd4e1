package await

import (
	"encoding/json"
	"slices"
	"time"

	"ichor.maesh.dev/reconcile/report/status"
)

const (
	busyPause = time.Second
	idlePause = 5 * time.Second
	// idleAfter is how long a status must stay the same before it is read less often.
	idleAfter = 5 * time.Second
)

// Pace decides when a wait reads the status again. The zero value is ready to use.
type Pace struct {
	last    string
	changed time.Time
}

// Next returns the pause after a read. status is nil if the read has failed.
func (p *Pace) Next(status *status.Status, now time.Time) time.Duration {
	if status == nil {
		return busyPause
	}
	content := Content(status)
	if content != p.last {
		p.last = content
		p.changed = now
	}
	if now.Sub(p.changed) < idleAfter {
		return busyPause
	}
	return idlePause
}

// Content encodes what a status reports, without what changes on every heartbeat.
func Content(current *status.Status) string {
	clusters := slices.Clone(current.Clusters)
	for n, c := range clusters {
		clusters[n].Freshness = &status.Freshness{Problem: c.Freshness.Problem, Observed: c.Freshness.Observed}
	}
	text, _ := json.Marshal(clusters) // A status always encodes.
	return string(text)
}
