package status

import (
	"fmt"
	"slices"

	"ichor.maesh.dev/internal/plural"
	"ichor.maesh.dev/internal/reason"
)

// Health is whether a cluster works, regardless of whether it matches Git.
type Health struct {
	// Status is Healthy, Degraded, Progressing (it is being created or restored), Suspended (it is
	// shut down) or Unknown.
	Status  string `json:"status"`
	Message string `json:"message"`
}

// member reports whether the cluster is meant to have the machine.
func (m MachineStatus) member() bool {
	return !m.Removed && m.Reason != "NotApproved" && m.Reason != "Unmanaged" && m.Reason != "ControlPlaneOverCap"
}

// downAsPlanned reports whether the agent's own work explains that a machine is not healthy.
func (m MachineStatus) downAsPlanned() bool {
	queued := m.Reason == "ChangePending" || m.Reason == "NodeUpdatePending"
	return !m.Managed || m.Reason == "ShutDown" || reason.Status.Of(m.Reason).Severity == reason.Progress && !queued
}

func (c *ClusterStatus) health() Health {
	switch {
	case c.stale() || c.Reason == "NoCluster" || c.Reason == "":
		return Health{reason.HealthUnknown, "no agent observes the cluster"}
	case reason.Status.Of(c.Reason).Is(reason.Degrades):
		return Health{reason.HealthDegraded, c.Message}
	case c.Reason == "ShutDown" || c.Reason == "ShuttingDown":
		return Health{reason.HealthSuspended, c.Message}
	case c.Reason == "Restoring" || !slices.ContainsFunc(c.Machines, func(m MachineStatus) bool { return m.EtcdMember != "" }):
		return Health{reason.HealthProgressing, c.Message}
	}
	healthy, total := 0, 0
	var broken, planned []string
	for _, m := range c.Machines {
		if !m.member() {
			continue
		}
		total++
		switch named := fmt.Sprintf("%s (%s)", m.Name, m.Reason); {
		case m.Healthy:
			healthy++
		case m.downAsPlanned():
			planned = append(planned, named)
		default:
			broken = append(broken, named)
		}
	}
	count := fmt.Sprintf("%d of %d machines are healthy", healthy, total)
	switch {
	case len(broken) > 0:
		return Health{reason.HealthDegraded, count + "; not healthy: " + plural.List(broken, 10)}
	case len(planned) > 0:
		return Health{reason.HealthHealthy, count + "; being changed: " + plural.List(planned, 10)}
	}
	return Health{reason.HealthHealthy, count}
}

func (c *ClusterStatus) stale() bool { return c.Freshness != nil && c.Freshness.Stale }
