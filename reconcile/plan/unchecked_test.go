package plan_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/plan"
)

// uncheckedIn returns what a plan lists as affecting only new pods.
func uncheckedIn(t *testing.T, report *plan.Report) string {
	t.Helper()
	printed := text(t, report.WriteBrief)
	require.False(t, report.Refused, printed)
	_, rest, _ := strings.Cut(printed, "affects only new pods: ")
	topics, _, _ := strings.Cut(rest, "\n")
	return topics
}

func TestPlan_UncheckedSettings(t *testing.T) {
	base := newRepository(t)
	for _, test := range []struct{ patch, want string }{
		{"machine: {nodeLabels: {new: ''}, nodeTaints: {a: PreferNoSchedule}, sysctls: {vm.swappiness: '7'}}", ""},
		{"machine: {kubelet: {clusterDNS: [10.96.0.11], defaultRuntimeSeccompProfileEnabled: false}}", "clusterDNS, seccomp profiles"},
		{"machine: {network: {nameservers: [10.0.0.53]}, nodeTaints: {a: 'b:NoSchedule'}}", "DNS resolvers, new NoSchedule taints"},
		{"apiVersion: v1alpha1, kind: ResolverConfig, nameservers: [{address: 10.0.0.53}]", "DNS resolvers"},
		{"machine: {baseRuntimeSpecOverrides: {process: {cwd: /a}}, kubelet: {extraConfig: {podPidsLimit: 99}}}", "the base runtime spec, the pod PID limit"},
		{"cluster: {scheduler: {config: {parallelism: 2}}, apiServer: {admissionControl: [{name: PodSecurity, configuration: {defaults: {enforce: restricted}}}]}}",
			"admission control, the scheduler's config"},
	} {
		r := base.copy()
		r.spec("  patches: {controlPlane: [{inline: {" + test.patch + "}}]}\n")
		require.Equal(t, test.want, uncheckedIn(t, r.planned(base, r.identities)), test.patch)
	}
}

func TestPlan_UncheckedLabelsAndTaints(t *testing.T) {
	const worker = "clusters/prod/machines/w-1.yaml"
	base := newRepository(t)
	base.edit(worker, "spec:\n", "spec:\n  labels: {pool: apps, edge: '', node-role.kubernetes.io/db: ''}\n  taints: ['a=b:NoSchedule']\n")
	require.Empty(t, uncheckedIn(t, base.planned(nil, base.identities)), "first configs")

	r := base.copy()
	r.edit(worker, "apps, edge: '', node-role.kubernetes.io/db: ''", "app")
	require.Equal(t, "removed or changed node labels (edge, node-role.kubernetes.io/db, pool)", uncheckedIn(t, r.planned(base, r.identities)))

	r = base.copy()
	r.edit(worker, "a=b:", "a=c:")
	require.Equal(t, "new NoSchedule taints", uncheckedIn(t, r.planned(base, r.identities)))
}

func TestPlan_UncheckedRegistryAndCheckOff(t *testing.T) {
	base := newRepository(t)
	r := base.copy()
	r.spec("  patches: {all: [{inline: {machine: {kubelet: {clusterDNS: [10.96.0.11]}, registries: {mirrors: {docker.io: {endpoints: ['https://m.example']}}}}}}]}\n")
	require.Contains(t, text(t, r.planned(base, r.identities).WriteText), "pulls an image")
	require.NotRegexp(t, "pulls an image|new pods", text(t, r.planned(nil, r.identities).WriteText))
	r.spec("  rollout: {workloads: {enabled: false}}\n")
	require.NotRegexp(t, "pulls an image|new pods", text(t, r.planned(base, r.identities).WriteText))
}
