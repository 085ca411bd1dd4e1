package await

import (
	"reflect"
	"slices"
	"time"

	"ichor.maesh.dev/reconcile"
)

const (
	busyPause = time.Second
	idlePause = 3 * time.Second
	// idleAfter is how long a status must stay the same before it is read less often.
	idleAfter = 5 * time.Second
)

// Pace decides when a wait reads the status again. The zero value is ready to use.
type Pace struct {
	last    []reconcile.ClusterStatus
	changed time.Time
}

// Next returns the pause after a read. status is nil if the read has failed.
func (p *Pace) Next(status *reconcile.Status, now time.Time) time.Duration {
	if status == nil {
		return busyPause
	}
	clusters := WithoutAge(status)
	if !reflect.DeepEqual(clusters, p.last) {
		p.last = clusters
		p.changed = now
	}
	if now.Sub(p.changed) < idleAfter {
		return busyPause
	}
	return idlePause
}

// WithoutAge returns the clusters without what changes on every heartbeat.
func WithoutAge(status *reconcile.Status) []reconcile.ClusterStatus {
	clusters := slices.Clone(status.Clusters)
	for n, c := range clusters {
		clusters[n].Freshness = &reconcile.Freshness{Problem: c.Freshness.Problem, Observed: c.Freshness.Observed}
	}
	return clusters
}
