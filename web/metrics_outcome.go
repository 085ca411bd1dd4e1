package web

import (
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/clusterstate"
)

// These metrics report the verdict, and health and sync separately.
var (
	verdictMetric        = desc("cluster_verdict", "1 for the cluster's verdict: ok, pending or fault.", "cluster", "verdict")
	healthMetric         = desc("cluster_health", "1 for the cluster's health: Healthy, Degraded, Progressing, Suspended or Unknown.", "cluster", "status")
	syncMetric           = desc("cluster_sync", "1 for the outcome of the newest commit: pending, success, failure or observed.", "cluster", "result")
	revisionMetric       = desc("cluster_revision_info", "The attempted and the last successful commit; always 1.", "cluster", "attempted", "successful")
	frozenMetric         = desc("cluster_frozen", "1 while a freeze keeps changes from starting.", "cluster")
	problemMetric        = desc("problem", "1 for each problem that the status lists.", "cluster", "id", "kind", "reason", "severity")
	machineHealthyMetric = desc("machine_healthy", "1 if the components of a managed or observed machine are ready, whether or not it matches Git.", "cluster", "machine")
)

func collectOutcomes(out output, c status.ClusterStatus) {
	for _, verdict := range []status.VerdictStatus{status.VerdictOK, status.VerdictPending, status.VerdictFault} {
		out.truth(verdictMetric, c.Verdict.Status == verdict, c.Name, string(verdict))
	}
	for _, status := range []string{reason.HealthHealthy, reason.HealthDegraded, reason.HealthProgressing, reason.HealthSuspended, reason.HealthUnknown} {
		out.truth(healthMetric, c.Health.Status == status, c.Name, status)
	}
	current := c.Sync.Result
	if c.Sync.Undecided() {
		current = clusterstate.ResultPending // Queries rely on exactly one series being 1.
	}
	for _, result := range []clusterstate.Result{clusterstate.ResultPending, clusterstate.ResultSuccess, clusterstate.ResultFailure, clusterstate.ResultObserved} {
		out.truth(syncMetric, current == result, c.Name, string(result))
	}
	out.truth(frozenMetric, c.Freeze != nil, c.Name)
	for _, p := range c.Problems {
		out.gauge(problemMetric, 1, c.Name, p.ID, string(p.Kind), p.Reason, p.Severity.String())
	}
	successful := ""
	if last := c.Sync.LastSuccessful; last != nil {
		successful = last.Hash
	}
	out.gauge(revisionMetric, 1, c.Name, c.Sync.Attempted.Hash, successful)
	for _, machine := range c.Machines {
		if (machine.Managed || c.Observing && machine.BootID != "") && !machine.Removed {
			out.truth(machineHealthyMetric, machine.Healthy, c.Name, machine.Name)
		}
	}
}
