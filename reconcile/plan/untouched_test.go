package plan_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/plan"
)

// withStaging adds a cluster of one control plane, with a patch that prod has too.
func withStaging(r *repository) *repository {
	r.write("shared.yaml", "machine: {sysctls: {vm.swappiness: '7'}}\n")
	r.write("clusters/prod/manifest.yaml", "apiVersion: v1\nkind: Namespace\nmetadata: {name: a}\n")
	r.spec("  patches: {all: [{file: ../../shared.yaml}]}\n")
	other := newRepository(r.t)
	other.recipients = r.recipients
	other.spec("  patches: {all: [{file: ../../shared.yaml}]}\n")
	other.edit("clusters/prod/cluster.yaml", "count: 3", "count: 1")
	rename := strings.NewReplacer("prod", "staging", "10.0.0.", "10.0.1.", "11111111-1111", "22222222-1111")
	for _, name := range []string{"clusters/prod/cluster.yaml", "clusters/prod/machines/cp-1.yaml"} {
		r.write(rename.Replace(name), rename.Replace(string(other.files[name].Data)))
	}
	bundle, err := other.bundle.Marshal()
	require.NoError(r.t, err)
	r.seal("clusters/staging/secrets.age", string(bundle))
	r.spec("  initialManifests: [{file: manifest.yaml}]\n  rollout: {after: {cluster: staging, soak: 1h}}\n")
	return r
}

func clusterOf(report *plan.Report, name string) plan.Cluster {
	for _, c := range report.Clusters {
		if c.Name == name {
			return c
		}
	}
	return plan.Cluster{}
}

func TestPlan_ClaimsNoStatusForAnUntouchedCluster(t *testing.T) {
	base := withStaging(newRepository(t))
	base.edit("clusters/staging/cluster.yaml", "metadata: {name: staging}", "metadata: {name: staging, annotations: {ichor.maesh.dev/paused: repair}}")
	r := base.copy()
	r.machine("w-3", "worker", 23)

	report := r.planned(base, r.identities)
	require.Equal(t, "1 machine gets its first config, 6 are unchanged", report.Summary)
	staging := clusterOf(report, "staging")
	require.Equal(t, "same", staging.Change)
	require.Equal(t, "Unchanged", staging.Reason)
	require.Equal(t, []string{"cp-1"}, staging.Etcd.Members)
	require.Equal(t, []plan.Machine{{Name: "cp-1", Role: "controlplane", Address: "10.0.1.11", Outcome: plan.OutcomeNothing, Reason: "Unchanged"}}, staging.Machines)
}

func TestPlan_SimulatesAClusterWhoseInputsChange(t *testing.T) {
	base := withStaging(newRepository(t))
	bundle, err := base.bundle.Marshal()
	require.NoError(t, err)
	for name, change := range map[string]func(r *repository){
		"shared patch": func(r *repository) { r.edit("shared.yaml", "'7'", "'8'") },
		"manifest":     func(r *repository) { r.edit("clusters/prod/manifest.yaml", "name: a", "name: b") },
		"secrets":      func(r *repository) { r.seal("clusters/prod/secrets.age", string(bundle)) },
		"metadata": func(r *repository) {
			r.edit("clusters/prod/machines/w-1.yaml", "{name: w-1}", "{name: w-1, labels: {a: b}}")
		},
		"upstream": func(r *repository) { r.edit("clusters/staging/cluster.yaml", "v1.36.2", "v1.36.3") },
		"policy": func(r *repository) {
			r.write("policy.yaml", "apiVersion: ichor.maesh.dev/v1alpha1\nkind: Policy\nmetadata: {name: p}\nspec:\n"+
				"  rules: [{name: r, scope: cluster, message: '\"no\"', expr: self.spec.controlPlane.count > 0}]\n")
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := base.copy()
			change(r)
			require.Equal(t, "Ready", clusterOf(r.planned(base, nil), "prod").Reason)
		})
	}
}

func TestPlan_KeepsTheErrorsOfAnUntouchedCluster(t *testing.T) {
	for want, breakIt := range map[string]func(r *repository){
		"file-exists": func(r *repository) { delete(r.files, "shared.yaml") },
		"secrets":     func(r *repository) { r.seal("clusters/prod/secrets.age", "no bundle") },
	} {
		t.Run(want, func(t *testing.T) {
			r := withStaging(newRepository(t))
			breakIt(r)
			report := r.planned(r, r.identities)
			require.True(t, report.Refused)
			require.Contains(t, strings.Join(clusterOf(report, "prod").Refused, "\n"), want)
		})
	}
}
