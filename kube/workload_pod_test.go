package kube

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"ichor.maesh.dev/internal/workload"
)

func TestWorkloadPod(t *testing.T) {
	const ready, since = "phase: Running, conditions: [{type: Ready, status: 'True'}]", "state: {running: {startedAt: '2026-01-01T00:10:00Z'}}"
	ended := func(reason, started string) string {
		return "lastState: {terminated: {exitCode: 1, reason: " + reason + ", startedAt: '" + started + "', finishedAt: '2026-01-01T00:09:05Z'}}"
	}
	crash := "container a exits with code 1 (Error)"
	for name, test := range map[string]struct {
		status string
		want   workload.Pod
	}{
		"creating": {"phase: Pending, containerStatuses: [{name: a, state: {waiting: {reason: ContainerCreating}}}]", workload.Pod{Cause: "container a waits in ContainerCreating"}},
		"waits for a database": {"phase: Pending, initContainerStatuses: [{name: i, " + since + "}], containerStatuses: [{name: a, state: {waiting: {reason: PodInitializing}}}]",
			workload.Pod{Started: true, Cause: "container i is not ready"}},
		"unscheduled": {"phase: Pending, conditions: [{type: PodScheduled, status: 'False', message: no GPU}]", workload.Pod{Cause: "it cannot be scheduled: no GPU"}},
		"rejected":    {"phase: Failed, message: no healthy devices", workload.Pod{Leaving: true, Cause: "no healthy devices"}},
		"backing off": {"phase: Running, containerStatuses: [{name: a, state: {waiting: {reason: CrashLoopBackOff}}, " + ended("Error", "2026-01-01T00:09:00Z") + "}]",
			workload.Pod{Started: true, Cause: crash}},
		"between crashes": {ready + ", containerStatuses: [{name: a, ready: true, " + since + ", " + ended("Error", "2026-01-01T00:09:00Z") + "}]",
			workload.Pod{Ready: true, Started: true, Restarted: time.Date(2026, 1, 1, 0, 10, 0, 0, time.UTC), LastRun: 5 * time.Second, Cause: crash}},
		"after a long run": {ready + ", containerStatuses: [{name: a, ready: true, " + since + ", " + ended("Error", "2025-12-01T00:00:00Z") + "}]",
			workload.Pod{Ready: true, Started: true, Cause: crash}},
		"after a power cut": {ready + ", containerStatuses: [{name: a, ready: true, " + since + ", " + ended("Unknown", "2026-01-01T00:09:00Z") + "}]",
			workload.Pod{Ready: true, Started: true, Cause: "it is running"}},
	} {
		t.Run(name, func(t *testing.T) {
			var object corev1.Pod
			require.NoError(t, yaml.Unmarshal([]byte("status: {"+test.status+"}"), &object))
			got := workloadPod(&object)
			got.Restarted = got.Restarted.UTC()
			require.Equal(t, test.want, got)
		})
	}
}
