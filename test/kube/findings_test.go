package kubetest

import (
	"strings"
	"time"

	"ichor.maesh.dev/reconcile"
)

// findingsOf describes what keeps the clusters of a report from being well.
func findingsOf(report reconcile.Report) string {
	var lines []string
	for _, c := range report.Clusters {
		status := c.Status(time.Now())
		lines = append(lines, status.Findings()...)
	}
	return strings.Join(lines, "; ")
}
