package ui

import "ichor.maesh.dev/reconcile/report/status"

// starting reports whether a run has taken the lease, and has not reported yet.
func starting(c *status.ClusterStatus) bool {
	f := c.Freshness
	return f != nil && f.Stale && f.ByApply && f.Running
}

// unattended says that no process advances a cluster's work, and what would. It is "" if one does.
func unattended(c *status.ClusterStatus) string {
	switch f := c.Freshness; {
	case f == nil || f.Running:
		return ""
	case f.Agentless:
		return "Nothing is running it. To continue, run 'ichor apply'."
	case f.AgentStopped || f.Once:
		return "No agent is running. It continues once one starts."
	}
	return ""
}

// whyNoSnapshot returns why nothing will follow the schedule of a backup, or "".
func whyNoSnapshot(c *status.ClusterStatus, b *status.BackupStatus) string {
	f := c.Freshness
	switch {
	case c.Reason == "NoCluster":
		return "None, because Git no longer declares the cluster"
	case f != nil && (f.ByApply || f.Once):
		return "Only during a run, because no agent follows the schedule"
	case unattended(c) != "" || f != nil && f.Stale:
		return "None until an agent is running"
	case !mayBackUp(subject{cluster: c, backup: b}):
		return "None until the " + heldBy(c) + " has ended"
	}
	return ""
}
