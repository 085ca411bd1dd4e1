package web

import "ichor.maesh.dev/statefile/clusterstate"

// The metrics of CAs and cluster shutdowns.
var (
	caExpiryMetric = desc("ca_expiry_timestamp_seconds", "When the CA certificate expires.", "cluster", "ca")
	shutdownMetric = desc("cluster_shutdown", "1 during a signed cluster shutdown that is not paused; absent otherwise.", "cluster", "stage")
)

func collectLifecycle(out output, cluster string, s *clusterstate.State) {
	for name, ca := range s.Authorities {
		out.moment(caExpiryMetric, ca.NotAfter, cluster, name)
	}
	if stage := s.ShutdownStage(); stage != "" {
		out.gauge(shutdownMetric, 1, cluster, stage)
	}
}
