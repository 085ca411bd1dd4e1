package validate_test

import (
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/validate"
)

// A release applied these patches, so the machines must keep their configs.
func TestRender_KeepsWhatWasMisread(t *testing.T) {
	const patch = "machine:\n  env:\n    RACK: east\n"
	bundle := fleettest.Bundle()
	render := func(i input) string {
		fleet := i.load(t)
		rendered, err := render.Render(fleet.Clusters[0], fleet.Machines[1], bundle, render.Options{Read: fleet.ReadRef})
		require.NoError(t, err)
		return string(rendered.Bytes)
	}
	want := render(input{patch: patch})
	require.Contains(t, want, "RACK: east")
	for name, i := range map[string]input{
		"negation": {patch: patch, cluster: []string{"patch.yaml\n", "patch.yaml\n      when: ! has(machine.name)\n"}},
		"tag":      {patch: strings.Replace(patch, "east", "! east", 1)},
		"CR":       {patch: strings.ReplaceAll(patch, "\n", "\r")},
		"UTF-16":   {patch: "\xff\xfe" + strings.Join(strings.Split(patch, ""), "\x00") + "\x00"},
	} {
		require.Equal(t, want, render(i), name)
	}
}

func TestRenderConfigs_ImpossibleConditions(t *testing.T) {
	for when, want := range map[string]string{
		`machine.role == "control-plane"`:                        `machine.role is never "control-plane"; compare it with controlplane or worker`,
		`"master" != machine["role"]`:                            `machine.role is never "master"`,
		`machine.role in ["worker", "Controlplane"]`:             `never "Controlplane"`,
		`machine.role == "worker" && machine.role != "worker"`:   "false whenever machine.role is controlplane or worker",
		`has(values.gpu) && machine.role.startsWith("control-")`: "the patch never applies",
		`has(machine.rol)`:                                       "the patch never applies",
		`values.gpu == true`:                                     "values.gpu is a string, so it never equals the boolean true",
		`values.?fast.orValue("no") == "yes"`:                    "values.fast is a boolean, so it never equals the string yes",
		`machine.labels["rack"] == 7`:                            "machine.labels.rack is a string, so it never equals the number 7",
		`values.disk.size == "10"`:                               "values.disk.size is a number",
		`machine.role == "worker"`:                               "",
		`has(machine.hostname) || has(machine.labels.zone)`:      "",
		`machine.?hostname.orValue("") == "w-9"`:                 "",
		`machine.name == "w-9" || has(values.later)`:             "",
		`"zone" in machine.labels || "hostname" in machine`:      "",
		`values.disk.size == 10.5 || values.disk.size == "auto"`: "",
		`values.gpu == null`:                                     "",
		`false`:                                                  "",
	} {
		const own = "  labels: {rack: '7'}\n"
		fleet := input{controlPlane: own, worker: own, cluster: []string{"patch.yaml\n",
			"patch.yaml\n      when: '" + when + "'\n  values: {gpu: yes, fast: true, disk: {size: 10}}\n"}}.load(t)
		requireImpossible(t, fleet, want, when)
	}
	requireImpossible(t, input{cluster: []string{"    all:", "    controlPlane:", "patch.yaml\n", "patch.yaml\n      when: machine.role == 'worker'\n"}}.load(t),
		"false whenever machine.role is controlplane, so", "another role's list")
	requireImpossible(t, input{patch: `machine: {env: {A: "${{ machine.role == 'cp' ? 'a' : 'b' }}"}}`,
		cluster: []string{"patch.yaml\n", "patch.yaml\n      expand: true\n"}}.load(t), `never "cp"`, "an expanded patch")
}

func requireImpossible(t *testing.T, fleet *schema.Fleet, want, name string) {
	t.Helper()
	got, err := validate.RenderConfigs(fleet, nil)
	require.NoError(t, err)
	if want == "" {
		require.Empty(t, got.Findings, name)
		return
	}
	require.Len(t, got.Findings, 1, name)
	require.Regexp(t, `^cluster.yaml:1\d:\d+: error: impossible-condition: `, got.Findings[0].String(), name)
	require.Contains(t, got.Findings[0].Message, want, name)
}

func TestCheck_PolicyExpressions(t *testing.T) {
	engine, err := validate.NewForOnce()
	require.NoError(t, err)
	for expr, want := range map[string]string{
		`self.spec.role != "control-plane"`:                    `^p.yaml:9:29: error: impossible-condition: rule r: self.spec.role is never "control-plane"; compare it with controlplane or worker$`,
		`machines.exists(m, m.spec.role in ["master"])`:        `m.spec.role is never "master"`,
		`cluster.spec.network.cni == "cilium"`:                 "compare it with flannel or none",
		`oldSelf.?spec.role.orValue("worker") == "cp"`:         `oldSelf.spec.role is never "cp"`,
		`! has(self.spec.hostname)`:                            `^p.yaml:9:11: error: file-format: spec.rules\[0\].expr starts with !.*quotes$`,
		`self.spec.role == "worker" || self.spec.uuid == "cp"`: "",
	} {
		fleet, problems := schema.Load(fstest.MapFS{"p.yaml": {Data: []byte("apiVersion: ichor.maesh.dev/v1alpha1\nkind: Policy\nmetadata: {name: p}\nspec:\n" +
			"  rules:\n  - name: r\n    scope: machine\n    message: '\"no\"'\n    expr: " + expr + "\n")}}, []string{"."})
		require.Empty(t, problems)
		findings := engine.Check(nil, fleet)
		if want == "" {
			require.Empty(t, findings)
			continue
		}
		require.Len(t, findings, 1, expr)
		require.Regexp(t, want, findings[0].String())
	}
}
