package clusterstate

import "time"

// Soaks records how long a cluster has run each version. Clusters that name it in
// spec.rollout.after read it.
type Soaks struct {
	// ObservedAt is the last update. The agent renews it while it observes the cluster.
	ObservedAt time.Time `json:"observedAt"`
	// Healthy is whether the cluster and every machine were healthy then, and its commit had not failed.
	Healthy    bool `json:"healthy"`
	Talos      Soak `json:"talos"`
	Kubernetes Soak `json:"kubernetes"`
}

// Soak is the record of Talos or of Kubernetes.
type Soak struct {
	// Version is the lowest version that a machine runs, or the one in Git if that is lower. Mixed
	// is set if some machine runs another.
	Version string `json:"version"`
	Mixed   bool   `json:"mixed,omitempty"`
	// Millis is how long all machines have run a version while the cluster was observed and healthy.
	Millis map[string]int64 `json:"millis,omitempty"`
}
