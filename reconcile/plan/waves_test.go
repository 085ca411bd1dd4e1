package plan_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWaves(t *testing.T) {
	base := newRepository(t)
	for n := 3; n <= 7; n++ {
		base.machine(fmt.Sprint("w-", n), "worker", 20+n)
	}
	base.edit("clusters/prod/machines/w-3.yaml", "  role:", "  labels: {topology.kubernetes.io/zone: b}\n  role:")
	serial := base.copy()
	base.spec("  rollout: {parallelWorkers: 3, maxUnavailableWorkers: 3}\n")
	for name, change := range map[string]func(*repository){
		"live":       func(r *repository) { r.spec("  patches: {all: [{inline: {machine: {sysctls: {a.b: '1'}}}}]}\n") },
		"reboot":     func(r *repository) { r.spec("  patches: {all: [{inline: {machine: {env: {A: b}}}}]}\n") },
		"Talos":      func(r *repository) { r.edit("clusters/prod/cluster.yaml", "v1.13.6", "v1.13.7") },
		"Kubernetes": func(r *repository) { r.edit("clusters/prod/cluster.yaml", "v1.36.2", "v1.36.3") },
	} {
		t.Run(name, func(t *testing.T) {
			r := base.copy()
			change(r)
			report := r.planned(base, nil)
			require.Equal(t, "Ready", report.Clusters[0].Reason, report.Clusters[0].Message)
			require.Equal(t, [][]string{{"w-1"}, {"w-2", "w-4"}, {"w-3"}, {"w-5", "w-6", "w-7"}}, report.Clusters[0].Waves)
			var text strings.Builder
			require.NoError(t, report.WriteText(&text))
			require.Contains(t, text.String(), "wave 4 of 4: w-5, w-6, w-7\n")

			r = serial.copy()
			change(r)
			require.Empty(t, r.planned(serial, nil).Clusters[0].Waves)
		})
	}
}

func TestPlan_TaintedWorkerLeavesNoRoom(t *testing.T) {
	base := newRepository(t)
	base.edit("clusters/prod/cluster.yaml", "count: 3", "schedulable: false, count: 3")
	base.edit("clusters/prod/machines/w-2.yaml", "  role:", "  taints: [gpu:NoSchedule]\n  role:")
	r := base.copy()
	r.spec("  patches: {all: [{inline: {machine: {env: {A: b}}}}]}\n")
	var rebooted []string
	for _, reboot := range r.planned(base, nil).Clusters[0].Reboots {
		if reboot.When == "now" {
			rebooted = append(rebooted, reboot.Machine)
		}
	}
	require.Contains(t, rebooted, "w-2")
	require.NotContains(t, rebooted, "w-1", "no other machine takes its pods")
}
