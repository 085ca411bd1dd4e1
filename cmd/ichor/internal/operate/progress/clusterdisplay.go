package progress

import (
	"sync"
	"time"

	"k8s.io/utils/clock"

	"ichor.maesh.dev/reconcile/report/status"
)

// ClusterDisplay shows the work in clusters. It is safe for concurrent use.
type ClusterDisplay struct {
	*Display
	clock   clock.PassiveClock
	mu      sync.Mutex
	tracker Tracker
}

// NewClusterDisplay shows on d what the tracker selects.
func NewClusterDisplay(d *Display, clock clock.PassiveClock, tracker Tracker) *ClusterDisplay {
	return &ClusterDisplay{Display: d, clock: clock, tracker: tracker}
}

// Observe shows a cluster's status. givesUp is when the command stops waiting, or zero.
func (d *ClusterDisplay) Observe(c status.ClusterStatus, givesUp time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	frame, events := d.tracker.Observe(c, d.clock.Now(), givesUp)
	d.Show(frame, events...)
}

// Wait shows why a cluster makes no progress.
func (d *ClusterDisplay) Wait(cluster, why string, givesUp time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.Show(d.tracker.Wait(cluster, why, givesUp))
}

// Fail prints a failure.
func (d *ClusterDisplay) Fail(text string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.Show(d.tracker.Frame(), Event{Text: text, Kind: Failed})
}
