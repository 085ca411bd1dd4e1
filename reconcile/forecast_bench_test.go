package reconcile

import (
	"fmt"
	"testing"

	"ichor.maesh.dev/internal/testing/cputime"
	"ichor.maesh.dev/reconcile/internal/forecast"
)

// BenchmarkForecast is what ichor plan does for one cluster after both sides were rendered: the cluster is brought up in thought, and a change to
// each machine is followed to its end.
func BenchmarkForecast(b *testing.B) {
	for _, change := range []struct {
		name    string
		reboots bool
	}{{"live", false}, {"reboot", true}} {
		for _, machines := range []int{100, 300, 1000} {
			b.Run(fmt.Sprintf("%s change of %d machines", change.name, machines), func(b *testing.B) {
				var f Forecast
				var cost int
				defer cputime.Of(b)()
				for b.Loop() {
					f, cost = forecast.Run(changedCluster(machines, change.reboots), true)
				}
				if f.Unfinished {
					b.Fatal("the forecast did not come to its end")
				}
				b.ReportMetric(float64(len(f.Steps)), "steps")
				b.ReportMetric(float64(cost)/float64(len(f.Steps)), "looks/step")
			})
		}
	}
}
