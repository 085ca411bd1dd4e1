package migrate

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/talos/machineconfig/moves"
	"ichor.maesh.dev/validate"
)

func (f files) findings(t *testing.T) string {
	result, err := validate.RenderChange(f.load(t), f.load(t), nil, nil)
	require.NoError(t, err)
	return fmt.Sprint(result.Findings)
}

func TestPrepare_StatesThatAnIdleDeletionTakesEffect(t *testing.T) {
	const zone, noLabels = typed + "KubeNodeConfig\nlabels: {zone: a}", "machine: {nodeLabels: {$patch: delete}}"
	for _, c := range []struct {
		setting string
		patches []string
	}{
		{"KubeNodeConfig.labels.zone", []string{zone, noLabels}},
		{"KubeNodeConfig.labels.zone", []string{zone, "machine: {nodeLabels: {rack: a}}", noLabels}},
		{"KubePrismConfig.port", []string{"machine: {features: {kubePrism: {$patch: delete}}}"}},
		{"KubeletConfig.config.maxPods", []string{typed + "KubeletConfig\nconfig: {maxPods: 222}",
			"machine: {kubelet: {extraMounts: [{destination: /var/x, type: bind, source: /var/x}]}}", "machine: {kubelet: {extraConfig: {$patch: delete}}}"}},
	} {
		for _, unrelated := range [][]string{nil, {"machine: {kubelet: {extraArgs: {v: '2'}}}"}} {
			f := newFleet("v1.14", appendable).add(c.patches...)
			position := fmt.Sprintf(`p%d.yaml:1:\d+: `, len(f)-1)
			require.NotEmpty(t, f.settings(t, "w-1").Get(c.setting))
			require.Regexp(t, position+"warning: idle-deletion: .*run 'ichor migrate prod'", f.findings(t))

			plan, err := f.add(unrelated...).migrate(t)
			require.NoError(t, err)
			require.NotContains(t, f.findings(t), "idle-deletion")
			require.Regexp(t, position+`the deletion in \S+ takes effect from now on \[cp-1 w-1\]`, fmt.Sprint(plan.Differences))
			require.Empty(t, f.settings(t, "w-1").Get(c.setting))
			require.Contains(t, f.effective(t)["cp-1"].labels, roleKey)
		}
	}
}

func TestLong_Prepare_ConvertsAnIdleDeletionIfTheWarningSaysSo(t *testing.T) {
	const keptSections = `machine: {kubelet: {extraMounts: [{destination: /var/x, type: bind, source: /var/x}]}, install: {wipe: true}, network: {interfaces: [{interface: eth0, dhcp: true}]}}
cluster: {apiServer: {extraVolumes: [{hostPath: /var/x, mountPath: /x}]}, proxy: {extraArgs: {v: '2'}}, discovery: {registries: {kubernetes: {disabled: true}}}}`
	fields := []string{"cluster.discovery.enabled", "cluster.discovery.registries", "machine.kubelet", "machine.controlPlane", "cluster.coreDNS", "cluster.network", "cluster.proxy"}
	for _, m := range moves.Table {
		fields = append(fields, strings.TrimSuffix(m.From, ".$patch"))
	}
	for _, field := range slices.Compact(fields) {
		path := strings.Split(field, ".")
		contract := "v1.14"
		if strings.HasPrefix(field, "cluster.etcd.") {
			contract = "v1.15"
		}
		f := newFleet(contract, forControlPlanes).replace("cluster.yaml", "v1.14.1", contract+".1").with("p.yaml", "")
		if len(path) > 2 {
			f["p.yaml"] = keptSections
		}
		f.add("{" + strings.Join(path, ": {") + ": {$patch: delete}" + strings.Repeat("}", len(path)))
		delete(f, "w-1.yaml")
		if _, err := renderAll(f.load(t)); err != nil {
			require.ErrorContains(t, err, field, "only the deletion may be invalid")
			continue
		}
		t.Run(field, func(t *testing.T) {
			warning := f.findings(t)
			require.Contains(t, warning, "deleting "+field)
			_, err := f.migrateTo(t, contract)
			if !strings.Contains(warning, "to make it take effect") {
				require.ErrorContains(t, err, "cannot convert the deletion of "+field)
				return
			}
			require.NoError(t, err)
			require.NotContains(t, f.findings(t), "idle-deletion")
		})
	}
}

func TestPrepare_GivesOneRemedyForAControlPlaneSetting(t *testing.T) {
	const labels, etcd = "machine: {nodeLabels: {a: b}}", "cluster: {etcd: {advertisedSubnets: [10.0.0.0/24]}}"
	_, err := newFleet("v1.14", listed).with("p.yaml", labels+"\n"+etcd).migrate(t)
	require.EqualError(t, err, "p.yaml:2:11: w-1: cluster.etcd is only for control planes; move it to a separate patch under spec.patches.controlPlane")
	refusal, _ := errors.AsType[*failure.Error](err)
	require.Equal(t, "nothing was changed; make that edit, and run the command again", refusal.Hint)

	newFleet("v1.14", listed+"    controlPlane:\n").with("p.yaml", labels).add(etcd).migrateCleanly(t)
}
