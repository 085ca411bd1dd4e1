package reconcile

import "time"

// Problems describes each cluster that is not ok, for the messages of tests.
func (r Report) Problems() (lines []string) {
	if r.Git != "" {
		lines = append(lines, r.Git)
	}
	for _, c := range r.Clusters {
		c.Heartbeat = nil // Tests have their own clocks, so nothing expires.
		if status := c.Status(time.Time{}); status.Verdict.Status != VerdictOK {
			lines = append(lines, status.Findings()...)
		}
	}
	return lines
}
