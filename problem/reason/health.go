package reason

// The values of a cluster's health.
const (
	HealthHealthy  = "Healthy"
	HealthDegraded = "Degraded"
	// HealthProgressing means that the cluster is being created or restored.
	HealthProgressing = "Progressing"
	// HealthSuspended means that the cluster is shut down.
	HealthSuspended = "Suspended"
	// HealthUnknown means that no agent observes the cluster.
	HealthUnknown = "Unknown"
)
