package kube

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"ichor.maesh.dev/kube/workload"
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
		"rejected":    {"phase: Failed, message: no healthy devices", workload.Pod{Leaving: true, Ended: true, Cause: "no healthy devices"}},
		"backing off": {"phase: Running, containerStatuses: [{name: a, state: {waiting: {reason: CrashLoopBackOff}}, " + ended("Error", "2026-01-01T00:09:00Z") + "}]",
			workload.Pod{Started: true, Crashed: true, Cause: crash}},
		"between crashes": {ready + ", containerStatuses: [{name: a, ready: true, " + since + ", " + ended("Error", "2026-01-01T00:09:00Z") + "}]",
			workload.Pod{Ready: true, Started: true, Restarted: time.Date(2026, 1, 1, 0, 10, 0, 0, time.UTC), LastRun: 5 * time.Second, Crashed: true, Cause: crash}},
		"after a long run": {ready + ", containerStatuses: [{name: a, ready: true, " + since + ", " + ended("Error", "2025-12-01T00:00:00Z") + "}]",
			workload.Pod{Ready: true, Started: true, Crashed: true, Cause: crash}},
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

func TestWorkloadPod_Owner(t *testing.T) {
	for _, test := range []struct{ api, kind, labels, policy, want string }{
		{"apps/v1", "DaemonSet", "", "Always", "DaemonSet ns/a-h"},
		{"apps/v1", "ReplicaSet", "pod-template-hash: h", "Always", "Deployment ns/a"},
		{"apps/v1", "ReplicaSet", "rollouts-pod-template-hash: h", "Always", "Rollout.argoproj.io ns/a"},
		{"apps/v1", "ReplicaSet", "", "Always", "ReplicaSet.apps ns/a-h"},
		{"apps.kruise.io/v1", "StatefulSet", "", "Always", "StatefulSet.apps.kruise.io ns/a-h"},
		{"core.strimzi.io/v1", "StrimziPodSet", "", "Always", "StrimziPodSet.core.strimzi.io ns/a-h"},
		{"kubevirt.io/v1", "VirtualMachineInstance", "", "Never", "VirtualMachineInstance.kubevirt.io ns/a-h"},
		{"longhorn.io/v1beta2", "InstanceManager", "", "Never", "InstanceManager.longhorn.io ns/a-h"},
		{"v1", "Node", "", "Always", ""},
		{"batch/v1", "Job", "", "Never", ""},
		{"tekton.dev/v1", "TaskRun", "", "Never", ""},
		{"argoproj.io/v1alpha1", "Workflow", "", "Never", ""},
		{"actions.github.com/v1alpha1", "EphemeralRunner", "", "OnFailure", ""},
	} {
		const pod = "{metadata: {namespace: ns, ownerReferences: [{apiVersion: %s, kind: %s, name: a-h, controller: true}], labels: {%s}}, spec: {restartPolicy: %s}}"
		ref := ownerOf(fromYAML[corev1.Pod](t, fmt.Sprintf(pod, test.api, test.kind, test.labels, test.policy)))
		require.Equal(t, test.want, strings.TrimSpace(ref.Kind+" "+ref.Name), test.kind)
	}
}

func TestWorkloadPod_End(t *testing.T) {
	refused := func(reason, message string) string {
		return "status: {phase: Failed, reason: " + reason + ", message: 'Pod was rejected: " + message + "'}"
	}
	for _, test := range []struct {
		pod             string
		ended, rejected bool
	}{
		{"status: {phase: Succeeded}", true, false},
		{"status: {phase: Failed, reason: Evicted, message: The node was low on memory}", true, false},
		{"{metadata: {deletionTimestamp: '2026-01-01T00:00:00Z'}, status: {phase: Failed}}", false, false},
		{"{spec: {restartPolicy: Never}, status: {phase: Succeeded}}", false, false},
		{"{spec: {restartPolicy: Never}, status: {phase: Failed}}", true, false},
		{refused("SysctlForbidden", "forbidden sysctl"), true, true},
		{refused("OutOfpods", "not enough"), true, true},
		{refused("UnexpectedAdmissionError", "not enough cpus"), true, true},
		{refused("UnexpectedAdmissionError", "no healthy devices present"), true, false},
		{refused("OutOfexample.com/gpu", "not enough"), true, false},
		{refused("NodeShutdown", "the node is shutting down"), true, false},
	} {
		pod := workloadPod(fromYAML[corev1.Pod](t, test.pod))
		require.True(t, pod.Leaving, test.pod)
		require.Equal(t, test.ended, pod.Ended, test.pod)
		require.Equal(t, test.rejected, pod.Rejected, test.pod)
	}
}
