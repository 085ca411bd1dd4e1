package schema

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDecode_Spellings(t *testing.T) {
	compiled := schemas(t)
	decode := func(document string) string {
		fleet, problems := Decode("a.yaml", []byte(document))
		requireClean(t, problems)
		require.NoError(t, accepts(t, compiled, document), document)
		text, err := json.Marshal(fleet)
		require.NoError(t, err)
		return string(text)
	}
	const backup = "apiVersion: " + APIVersion + "\nkind: TalosEtcdBackup\nmetadata: {name: b}\nspec:\n  clusterRef: {name: prod}\n" +
		"  destination:\n    s3:\n      endpoint: https://s3.example.com\n      bucket: backups\n"
	for _, test := range []struct{ document, written, canonical string }{
		{edited(clusterYAML, "v1.13.6", "%s"), "1.13.6", "v1.13.6"},
		{edited(clusterYAML, "v1.36.2", "%s"), "1.36.2", "v1.36.2"},
		{clusterYAML + "  contract: %s\n", "1.10", "v1.10"},
		{edited(clusterYAML, "count: 3", "count: %s"), `"3"`, "3"},
		{edited(clusterYAML, "count: 3", "count: 3\n    schedulable: %s"), `"false"`, "false"},
		{edited(machineYAML, "10.0.0.11", "%s"), "w1.example.com.", "w1.example.com"},
		{edited(machineYAML, "10.0.0.11", "%s"), "w1.example.com.:50001", "w1.example.com:50001"},
		{machineYAML + "  hostname: %s\n", "w1.example.com.", "w1.example.com"},
		{machineYAML + "  approvalDecision:\n    at: %s\n", "2026-11-29 10:00:00+01:00", "2026-11-29T10:00:00+01:00"},
		{backup + "      prefix: %s\n", "prod/", "prod"},
		{backup + "  schedule: %q\n", "@daily", "0 0 * * *"},
	} {
		require.Equal(t, decode(fmt.Sprintf(test.document, test.canonical)), decode(fmt.Sprintf(test.document, test.written)))
	}
	_, problems := Decode("a.yaml", []byte(edited(operationYAML, "action: reboot", "action: reboot\n    skipDrain: \"true\"")))
	require.Contains(t, lines(problems), "without quotes", "operations stay strict")
}

func TestParseCron_Sunday(t *testing.T) {
	for written, want := range map[string]string{
		"7": "0", "3,7": "0,3", "5-7": "0,5,6", "FRI-SUN": "0,5,6", "1-7/2": "0,1,3,5", "2-7/2": "2,4,6", "0-7": "0-6", "sun-sun": "0",
	} {
		got, err := ParseCron("7 7 * * " + written)
		require.NoError(t, err, written)
		expected, err := ParseCron("7 7 * * " + want)
		require.NoError(t, err)
		require.Equal(t, expected, got, written)
	}
}

func TestLoad_Monorepo(t *testing.T) {
	files := map[string]string{"infra/talos/fleet.yaml": clusterYAML, "apps/chart/templates/a.yaml": "{{- if .Values.a }}\na: b\n{{- end }}\n"}
	for n := range 20 {
		manifests := strings.Repeat("---\napiVersion: v1\nkind: ConfigMap\n", 300)
		files[fmt.Sprintf("apps/%d/maps.yaml", n)], files[fmt.Sprintf("infra/flux/%d.yaml", n)] = manifests, manifests
	}
	_, problems := loadAll(files)
	require.Equal(t, 2, len(problems))
	require.Contains(t, problems[0].Message, `6001 documents in apps/ are not Ichor's; add the line "/apps/" to .ichorignore`)
	require.Contains(t, problems[1].Message, `"/infra/flux/"`)

	_, problems = Load(tree(files), []string{"infra/talos"})
	requireClean(t, problems)
	files[IgnoreFile] = "/apps/\n/infra/flux/\n"
	fleet, problems := loadAll(files)
	requireClean(t, problems)
	require.Len(t, fleet.Clusters, 1)
}
