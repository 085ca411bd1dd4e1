package render

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/yaml/yamllimit"
	"ichor.maesh.dev/schema"
)

// expanding returns a cluster whose one patch is expanded, and the options that read it.
func expanding(patch string, values map[string]any) (*schema.TalosCluster, Options) {
	cluster := testCluster()
	cluster.Metadata.Labels = map[string]string{"tier": "gold"}
	cluster.Spec.Values, cluster.Spec.Patches.All = values, []schema.Patch{{File: "p.yaml", Expand: true}}
	return cluster, Options{Read: repository(map[string]string{"clusters/prod/p.yaml": patch})}
}

func TestExpand_RendersLikeTheWrittenPatch(t *testing.T) {
	values := map[string]any{"link": "eth9", "mtu": int64(9000), "on": true, "dns": []any{"1.1.1.1", "8.8.8.8"}, "version": "007",
		"sysctls": map[string]any{"d": "4", "a": "1", "c": "3", "b": "2", "e": "5"}}
	const link, env = "apiVersion: v1alpha1\nkind: LinkConfig\n", "machine:\n  env:\n    "
	for template, written := range map[string]string{
		link + "name: ${{ values.link }}\nmtu: ${{ values.mtu }}\nup: '${{ values.on }}'\naddresses:\n- address: ${{ machine.host }}/24\n": link +
			"name: enp1s0\nmtu: 9000\nup: true\naddresses:\n- address: 10.0.0.11/24\n",
		"machine:\n  certSANs: ${{ values.dns }}\n  sysctls: ${{ values.sysctls }}\n": "machine:\n  certSANs: [1.1.1.1, 8.8.8.8]\n" +
			"  sysctls: {a: '1', b: '2', c: '3', d: '4', e: '5'}\n",
		"machine:\n  certSANs: ${{ values.sysctls.map(k, k) }}\n":                                   "machine:\n  certSANs: [a, b, c, d, e]\n",
		"machine:\n  certSANs: ${{ values.sysctls.transformList(k, v, k + v) }}\n":                  "machine:\n  certSANs: [a1, b2, c3, d4, e5]\n",
		env + `A: '${{ {"z": 1, "y": 2, "x": {"w": 3}}.map(k, k).join() }}'`:                        env + "A: xyz",
		env + "A: ${{ cluster.name }}-${{ machine.name }}-${{ machine.role }}-${{ values.mtu }}":    env + "A: prod-cp-1-controlplane-9000",
		env + "A: ${{ cluster.labels.tier + machine.labels.rack + machine.labels.zone }}":           env + "A: goldr1z1",
		env + "A: ${{ values.version }}\n    B: ${{ values.?none.orValue('}}') }}":                  env + "A: '007'\n    B: '}}'",
		env + "${{ values.link }}: &a ${{ has(machine.hostname) }}\n    B: *a":                      env + "enp1s0: 'false'\n    B: 'false'",
		"# only a comment\n---\n" + env + "A: |\n        two\n       \n        ${{ '${{' }}\n---\n": env + `A: "two\n\n${{\n"`,
		"machine:\n  sysctls: &s {a: '${{ 1.5 }}'}\n  env: *s\n  features: {kubePrism: {$patch: delete}}": "machine:\n  sysctls: {a: '1.5'}\n" +
			"  env: {a: '1.5'}\n  features: {kubePrism: {$patch: delete}}",
	} {
		machine := testMachine("cp-1")
		machine.Metadata.Labels, machine.Spec.Labels = map[string]string{"rack": "r1", "zone": "old"}, map[string]string{"zone": "z1"}
		machine.Spec.Values = map[string]any{"link": "enp1s0"}
		cluster, options := expanding(written, nil)
		cluster.Spec.Patches.All[0].Expand = false
		want := string(renderMachine(t, cluster, machine, options).Bytes)
		cluster, options = expanding(template, values)
		for range 3 { // Go's map order differs between renderings.
			got, err := Render(cluster, machine, testBundle(), options)
			require.NoError(t, err, template)
			require.Equal(t, want, string(got.Bytes), template)
		}
	}
}

func TestExpand_RefusesWithPosition(t *testing.T) {
	values := map[string]any{"list": []any{"a"}, "delete": map[string]any{"$patch": "delete"}, "word": "x", "null": nil,
		"owned": map[string]any{"token": "a.b"}, "big": strings.Repeat("x", 900_000)}
	const env = "machine:\n  env:\n    A: b\n    B: "
	for patch, want := range map[string]string{
		env + "${{ values.link }}":                                                    "p.yaml:4:8: cp-1: ${{ values.link }}: the key link is not set",
		env + "|\n      a\n      ${{ values.link }}":                                  "p.yaml:6: cp-1: ${{ values.link }}: the key link is not set",
		env + "${{ machine.hostname }}":                                               "the key hostname is not set",
		env + "${{ value.word }}":                                                     "the variables are values, machine and cluster",
		env + "${{ values.word":                                                       "p.yaml:4:8: cp-1: ${{ has no closing }}",
		env + "${{ 1 + }}":                                                            "Syntax error",
		env + "a${{ values.list }}":                                                   "a result of type list cannot be part of a string",
		env + "a${{ values['null'] }}":                                                "cannot be part of a string",
		env + "${{ values.?none }}":                                                   "give it a default with orValue()",
		env + "${{ duration('1s') }}":                                                 "convert the result with string()",
		"# a\n\n\n" + env + "${{ values.list }}":                                      "p.yaml:7:8: cp-1: the patch is not a valid Talos config",
		"# a\n\nmachine:\n  ${{ values.word }}: 1":                                    "p.yaml:4:3: cp-1: the patch is not a valid Talos config",
		"machine:\n  certSANs: ${{ values['delete'] }}":                               "the result has the key $patch",
		"machine:\n  env:\n    ${{ '$patch' }}: delete":                               "p.yaml:3:5: cp-1: $patch cannot come from an expression",
		"machine:\n  env:\n    <<: ${{ values.owned }}":                               "<< cannot come from an expression",
		"apiVersion: v1alpha1\nkind: ${{ values.word }}":                              "p.yaml:2:1: cp-1: kind cannot come from an expression",
		"${{ values.owned }}":                                                         "an expression cannot be a whole document",
		"machine: ${{ values.owned }}":                                                "p.yaml:1:10: cp-1: machine.token comes from the secrets bundle",
		env + "${{ lists.range(50000).map(a, a).size() }}":                            "may take 100000 steps",
		env + "${{ lists.range(1000000000) }}":                                        "exceeds a size limit",
		env + strings.Repeat("${{ 1 }}", 1001):                                        "a patch may have 1000 expressions",
		env + strings.Repeat("${{ values.big }}", 5):                                  "the results of a patch may have",
		env + "&a ${{ values.big }}\n  certSANs: [" + strings.Repeat("*a,", 20) + "]": "MiB",
	} {
		cluster, options := expanding(patch, values)
		_, err := Render(cluster, testMachine("cp-1"), testBundle(), options)
		require.ErrorContains(t, err, want, "%.100s", patch)
	}
}

func TestWhen_SelectsMachines(t *testing.T) {
	cluster, options := expanding("machine:\n  env:\n    GPU: ${{ values.gpu }}\n", nil)
	cluster.Spec.Patches.All[0].When = "has(values.gpu)"
	with := testMachine("cp-1")
	with.Spec.Values = map[string]any{"gpu": "nvidia"}
	require.Equal(t, "nvidia", renderMachine(t, cluster, with, options).Config.Machine().Env()["GPU"])
	require.Equal(t, renderMachine(t, testCluster(), testMachine("cp-1"), options).Bytes, renderMachine(t, cluster, testMachine("cp-1"), options).Bytes)

	cluster.Spec.Patches.All[0].When = "values.gpu"
	_, err := Render(cluster, with, testBundle(), options)
	require.ErrorContains(t, err, "cluster.yaml:20:7: cp-1: spec.patches.all[0].when: the result has type string, but must be true or false")
}

func TestChecker_GroupsByExpandedPatches(t *testing.T) {
	cluster, options := expanding("apiVersion: v1alpha1\nkind: LinkConfig\nname: eth0\nroutes:\n- gateway: ${{ values.gateway }}\n", nil)
	machines := machinesLike(12, func(n int, m *schema.TalosMachine) {
		m.Spec.Values = map[string]any{"gateway": fmt.Sprint("10.0.0.", n%2+1), "unused": int64(n)}
	})
	require.Equal(t, 2, checkedLikeRender(t, cluster, machines, options))
	machines[5].Spec.Values["gateway"], machines[7].Spec.Values = "no address", nil
	checkedLikeRender(t, cluster, machines, options)

	// The stand-in's address, hostname and labels must not reach an expression.
	cluster, options = expanding("apiVersion: v1alpha1\nkind: LinkConfig\nname: ${{ machine.hostname }}${{ machine.labels.port }}\n"+
		"addresses:\n- address: ${{ machine.host }}/24\n", nil)
	machines = machinesLike(3, func(_ int, m *schema.TalosMachine) {
		m.Spec.Hostname, m.Spec.Labels = "eth", map[string]string{"port": "1"}
	})
	require.Equal(t, 3, checkedLikeRender(t, cluster, machines, options))
}

func TestLint_SeesExpandedPatches(t *testing.T) {
	cluster, options := expanding("machine:\n  env:\n    A: ${{ values.a }}\n", map[string]any{"a": "plain"})
	unfilled := testMachine("cp-2")
	unfilled.Spec.Values = map[string]any{"a": "${FROM_ENV}"}
	checker := NewChecker(cluster, testBundle(), options)
	require.Empty(t, checker.Lint(testMachine("cp-1")).Variables)
	require.Len(t, checker.Lint(unfilled).Variables, 1)

	cluster.Spec.Patches.All[0].Expand = false
	found := NewChecker(cluster, testBundle(), options).Lint(testMachine("cp-1")).Variables
	require.Len(t, found, 1)
	require.ErrorContains(t, found[0], "add expand: true")
	require.Equal(t, "${{ values.a }}", renderMachine(t, cluster, testMachine("cp-1"), options).Config.Machine().Env()["A"])
}

// FuzzExpand checks that any string arrives in the config as itself, and that no patch panics.
func FuzzExpand(f *testing.F) {
	for _, value := range []string{"a\nmachine:\n  type: worker", "x\n---\nkind: A", "{a: b}", "*a", "null", "'\"", " #", "${{ 1 }}", "\u2028\x00", ""} {
		f.Add(value, "machine:\n  env: '${{ {values.v: \"}}\"} }}'\n")
	}
	f.Fuzz(func(t *testing.T, value, patch string) {
		values := map[string]any{"v": strings.ToValidUTF8(value, "?")}
		cluster, options := expanding(patch, values)
		loaded, err := (&renderer{cluster: cluster, machine: testMachine("cp-1"), options: options}).patches()
		if _, placed := errors.AsType[*Error](err); !placed {
			require.Len(t, loaded, 1)
		}

		cluster, options = expanding("a: ${{ values.v }}\nb: |\n  <${{ values.v }}>\n", values)
		loaded, err = (&renderer{cluster: cluster, machine: testMachine("cp-1"), options: options}).patches()
		require.NoError(t, err)
		documents, err := yamllimit.Parse(loaded[0].text)
		require.NoError(t, err)
		require.Len(t, documents, 1)
		var got map[string]any
		require.NoError(t, documents[0].Decode(&got))
		require.Equal(t, map[string]any{"a": values["v"], "b": fmt.Sprintf("<%s>\n", values["v"])}, got)
	})
}
