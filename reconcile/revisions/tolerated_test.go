package revisions

import (
	"io/fs"
	"maps"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/validate"
)

// A running cluster may have these mistakes. A commit that adds one is refused, but a cluster that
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
		"is overridden by the patch": {"  network: {dnsDomain: new.example}\n" + patches, "cluster: {network: {dnsDomain: old.example}}"},
		"a no-break space":           {patches, "machine: {sysctls: {a\u00a0: b}}"},
		"the '$patch: delete' for": {patches, "{apiVersion: v1alpha1, kind: KmsgLogConfig, name: remote, url: 'tcp://10.0.0.5:514/'}\n---\n" +
			"{apiVersion: v1alpha1, kind: KmsgLogConfig, name: remot, $patch: delete}"},
		"move it to metadata.annotations": {"", strings.Replace(fleettest.Machine("prod", "cp-2", "10.0.0.12", "4c4c4544-0039-3510-8052-b4c04f4e3733", time.Time{}),
			"{name: cp-2}", "{name: cp-2, labels: {ichor.maesh.dev/paused: repair}}", 1)},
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

// An unread file is in no cluster's digest, so a commit that adds only that file must still be checked.
func TestSelect_ToleratesUnreadFiles(t *testing.T) {
	engine, err := validate.NewForOnce()
	require.NoError(t, err)
	key, bundle := fleettest.NewKey(), fleettest.Bundle()
	cluster := fleettest.Cluster("prod", fleettest.ID(bundle), "10.0.0.10", 1)
	clean := fstest.MapFS{"prod/cluster.yaml": {Data: []byte(cluster)}, "prod/secrets.age": {Data: []byte(key.EncryptBundle(bundle))}}
	for name, file := range map[string]*fstest.MapFile{
		"prod/registry.age":    {Data: []byte("encrypted")},
		"policies/limits.yaml": {Data: []byte("../../limits.yaml"), Mode: fs.ModeSymlink},
	} {
		t.Run(name, func(t *testing.T) {
			mistaken := maps.Clone(clean)
			mistaken[name] = file
			later := maps.Clone(mistaken)
			later["prod/cluster.yaml"] = &fstest.MapFile{Data: []byte(cluster + "  values: {rack: east}\n")}
			source := &branch{}
			commits := []string{source.Push(clean), source.Push(mistaken), source.Push(later)}
			h := New(Config{Source: source, Validator: engine, Identities: func() (*sealed.Identities, error) { return key.Identities, nil }})
			from := func(applied string, head int) Selection {
				selected, err := h.Select(t.Context(), "prod", Position{Applied: applied}, source.revisions()[head], Selection{})
				require.NoError(t, err)
				return selected
			}
			for _, head := range []int{1, 2} {
				require.Equal(t, commits[0], from(commits[0], head).Good.Revision.Commit)
				require.Contains(t, strings.Join(from(commits[0], head).Refused, "\n"), name)
			}
			for _, applied := range []string{"", commits[1], commits[2]} {
				require.Empty(t, from(applied, 2).Refused)
				require.Equal(t, commits[2], from(applied, 2).Good.Revision.Commit)
			}
		})
	}
}
