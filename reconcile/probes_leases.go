package reconcile

import (
	"time"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile"
)

// nodeLeases times the renewals of Node leases on the agent's monotonic clock. A lease's own timestamp
// is by its machine's clock, which may be wrong.
type nodeLeases struct {
	byUID map[string]nodeLease
	// read is when the previous read began.
	read statefile.Instant
}

type nodeLease struct {
	heartbeat time.Time
	// after is a monotonic time that precedes the renewal.
	after time.Duration
}

// Update records a read of the Nodes that ran from began to now. It returns upper bounds on the
// ages of their leases, by UID.
func (l *nodeLeases) Update(view *core.KubernetesView, began, now statefile.Instant) map[string]time.Duration {
	if view.Problem != "" {
		return nil
	}
	leases, ages := make(map[string]nodeLease, len(view.Nodes)), make(map[string]time.Duration, len(view.Nodes))
	for _, node := range view.Nodes {
		known, seenBefore := l.byUID[node.UID]
		switch {
		case !seenBefore:
			// 'ichor agent --once' never sees two values, so the first must be taken at its word.
			known.after = now.Monotonic - min(now.Wall.Sub(node.Heartbeat).Abs(), 24*time.Hour)
		case !known.heartbeat.Equal(node.Heartbeat):
			known.after = l.read.Monotonic
		}
		known.heartbeat = node.Heartbeat
		leases[node.UID], ages[node.UID] = known, now.Monotonic-known.after
	}
	l.byUID, l.read = leases, began
	return ages
}
