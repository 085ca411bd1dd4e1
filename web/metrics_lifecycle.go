package web

import (
	"github.com/prometheus/client_golang/prometheus"

	"ichor.maesh.dev/statefile"
)

// lifecycleMetrics are the metrics of CAs and cluster shutdowns.
type lifecycleMetrics struct{ caExpiry, shutdown *prometheus.Desc }

func newLifecycleMetrics(desc func(name, help string, labels ...string) *prometheus.Desc) lifecycleMetrics {
	return lifecycleMetrics{
		caExpiry: desc("ca_expiry_timestamp_seconds", "When the CA certificate expires.", "cluster", "ca"),
		shutdown: desc("cluster_shutdown", "1 during a signed cluster shutdown that is not paused; absent otherwise.", "cluster", "stage"),
	}
}

func (m lifecycleMetrics) collect(out output, cluster string, s *statefile.State) {
	for name, ca := range s.Authorities {
		out.moment(m.caExpiry, ca.NotAfter, cluster, name)
	}
	if stage := s.ShutdownStage(); stage != "" {
		out.gauge(m.shutdown, 1, cluster, stage)
	}
}
