package reconcile

import (
	"time"

	"ichor.maesh.dev/reconcile/report/status"
)

// Problems describes each cluster that is not ok, for the messages of tests.
func (r Report) Problems() (lines []string) {
	if r.Git != "" {
		lines = append(lines, r.Git)
	}
	for _, c := range r.Clusters {
		c.Heartbeat = nil // Tests have their own clocks, so nothing expires.
		if current := c.Status(time.Time{}); current.Verdict.Status != status.VerdictOK {
			lines = append(lines, current.Findings()...)
		}
	}
	return lines
}
