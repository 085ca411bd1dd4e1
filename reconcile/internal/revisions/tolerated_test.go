package revisions

import (
	"maps"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/internal/testing/fleettest"
	"ichor.maesh.dev/validate"
)

// Earlier releases accepted these mistakes. A commit that adds one is refused, but a cluster that
// has one keeps a revision, and with it its backups and restores, even after its state was lost.
func TestSelect_ToleratesEarlierMistakes(t *testing.T) {
	const manifests, patches = "  initialManifests: [{file: file.yaml}]\n", "  patches: {all: [{file: file.yaml}]}\n"
	const configMap = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\n"
	engine, err := validate.NewForOnce()
	require.NoError(t, err)
	key, bundle := fleettest.NewKey(), fleettest.Bundle()
	file := func(text string) *fstest.MapFile { return &fstest.MapFile{Data: []byte(text)} }
	cluster := fleettest.Cluster("prod", fleettest.ID(bundle), "10.0.0.10", 1)
	clean := fstest.MapFS{"cluster.yaml": file(cluster), "secrets.age": file(key.EncryptBundle(bundle)),
		"cp-1.yaml": file(fleettest.Machine("prod", "cp-1", "10.0.0.11", "4c4c4544-0039-3510-8052-b4c04f4e3732", fleettest.Approved(0)))}
	for want, test := range map[string]struct{ spec, file string }{
		"when starts with !": {"  patches:\n    all:\n    - file: file.yaml\n      when: ! has(values.gpu)\n", "machine: {env: {A: b}}"},
		"expr starts with !": {"", "apiVersion: ichor.maesh.dev/v1alpha1\nkind: Policy\nmetadata: {name: p}\nspec:\n  rules:\n" +
			"  - name: r\n    scope: machine\n    message: '\"no\"'\n    expr: ! has(self.spec.hostname)\n"},
		"A starts with !":        {patches, "machine: {env: {A: ! b}}"},
		"unsupported line break": {manifests, strings.ReplaceAll(configMap, "\n", "\r")},
		"another document":       {manifests, configMap + configMap},
		"a URL with a password":  {manifests, configMap + "data: {url: 'https://a:made9up4value@git.test'}"},
		"exceed 4 MiB":           {"  initialManifests: [{file: file.yaml}, {file: file.yaml}]\n", configMap + strings.Repeat(" ", 3<<20)},
	} {
		t.Run(want, func(t *testing.T) {
			mistaken := maps.Clone(clean)
			mistaken["cluster.yaml"], mistaken["file.yaml"] = file(cluster+test.spec), file(test.file)
			later := maps.Clone(mistaken)
			later["cluster.yaml"] = file("# A change that moves every line.\n" + cluster + "  values: {rack: east}\n" + test.spec)
			source := &branch{}
			commits := []string{source.Push(clean), source.Push(mistaken), source.Push(later)}
			h := New(Config{Source: source, Validator: engine, Identities: func() (*sealed.Identities, error) { return key.Identities, nil }})
			from := func(applied string) Selection {
				selected, err := h.Select(t.Context(), "prod", Position{Applied: applied}, source.revisions()[2], Selection{})
				require.NoError(t, err)
				require.NotNil(t, selected.Good, selected.Refused)
				return selected
			}
			require.Equal(t, commits[0], from(commits[0]).Good.Revision.Commit)
			require.Contains(t, strings.Join(from(commits[0]).Refused, "\n"), want)
			for _, applied := range []string{"", commits[1], commits[2]} {
				require.Empty(t, from(applied).Refused)
				require.Equal(t, commits[2], from(applied).Good.Revision.Commit)
				require.NotNil(t, from(applied).Good.Cluster("prod").Object)
			}
		})
	}
}
