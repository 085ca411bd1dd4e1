package initialmanifest

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/test/support/fleettest"
)

const (
	configMap = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\n"
	secret    = "apiVersion: v1\nkind: Secret\nmetadata: {name: login, namespace: kube-system}\ndata: {password: aHVudGVyMi1odW50ZXIy}\n"
)

var invalid = map[string]string{
	configMap + "---\n# Source\nname: x\n":                   "m.yaml:6: the document is not a Kubernetes object",
	configMap + "---\na: 1\nb: hunter2: x\n":                 "m.yaml:6: invalid YAML",
	"- a\n":                                                  "m.yaml:1: the document is not a Kubernetes object",
	"{apiVersion: v1, kind: Pod, metadata: {name: ../a}}":    "needs a metadata.name",
	"{apiVersion: v1, kind: Pod, metadata: {name: 1}}":       "needs a metadata.name",
	"{apiVersion: ../v1, kind: Pod, metadata: {name: a}}":    "apiVersion must have",
	"{apiVersion: v1, kind: List, items: [{kind: Pod}]}":     "not a Kubernetes object",
	"{apiVersion: v1alpha1, kind: LinkConfig, name: eth0}":   "spec.patches",
	"{apiVersion: kustomize.config.k8s.io/v1, kind: Kustom}": "does not run Kustomize",
	secret + "sops: {version: 3}\n":                          "SOPS",
	strings.Repeat("[", 200) + strings.Repeat("]", 200):      "100",
}

func TestParse_Errors(t *testing.T) {
	for text, want := range invalid {
		_, err := Parse("m.yaml", []byte(text))
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "hunter2")
	}
}

func TestParse_ReadsAsKubectl(t *testing.T) {
	objects, err := Parse("m.yaml", []byte("---\n# empty\n---\r\n"+configMap+"spec: {mode: 0644, enabled: yes, big: 9007199254740993}\ntext: |\n  ---\n"+
		"--- {apiVersion: v1, kind: List, items: [{apiVersion: v1, kind: Pod, metadata: {name: b, namespace: c}}]}\n"))
	require.NoError(t, err)
	require.Equal(t, "[ConfigMap a Pod c/b]", fmt.Sprint(objects))
	require.Equal(t, []int{4, 10}, []int{objects[0].At.Line, objects[1].At.Line})
	require.Equal(t, map[string]any{"mode": int64(0o644), "enabled": true, "big": int64(9007199254740993)}, objects[0].Object["spec"])
}

func FuzzParse(f *testing.F) {
	for text := range invalid {
		f.Add([]byte(text))
	}
	f.Add([]byte(configMap + "---\n" + secret))
	f.Fuzz(func(t *testing.T, data []byte) {
		objects, err := Parse("m.yaml", data)
		if _, ok := errors.AsType[*Problem](err); err != nil && !ok {
			t.Fatalf("the error has no position: %v", err)
		}
		for _, o := range objects {
			o.SetHelmRelease("net", "cni")
			require.Equal(t, "helm", o.FieldManager())
			require.NotNil(t, o.DeepCopy())
		}
	})
}

func load(key fleettest.Key, files ...string) Set {
	tree, cluster := fstest.MapFS{}, &schema.TalosCluster{Source: schema.Source{Position: schema.Position{File: "cluster.yaml"}}}
	for n, text := range files {
		name := fmt.Sprintf("%d.yaml", n)
		tree[name] = &fstest.MapFile{Data: []byte(text)}
		cluster.Spec.InitialManifests = append(cluster.Spec.InitialManifests, schema.ManifestRef{File: name})
	}
	return Load(&schema.Fleet{Tree: tree}, cluster, key.Identities)
}

func TestLoad(t *testing.T) {
	key := fleettest.NewKey()
	encrypted := key.Encrypt(secret)
	set := load(key, configMap, encrypted, "{apiVersion: v1, kind: Namespace, metadata: {name: net}}")
	require.NoError(t, set.Err())
	require.Equal(t, "[Namespace net ConfigMap a Secret kube-system/login]", fmt.Sprint(set.Objects))
	require.True(t, set.Objects[2].Encrypted)
	scrubber := scrub.New()
	key.Identities.HideIn(scrubber)
	require.Equal(t, "(hidden) (hidden)", scrubber.String("aHVudGVyMi1odW50ZXIy hunter2-hunter2"))
	require.Equal(t, "Secret kube-system/login", scrubber.String("Secret kube-system/login"), "names must stay readable in logs")

	require.ErrorContains(t, load(fleettest.NewKey(), encrypted).Err(), "cannot decrypt 0.yaml")
	require.ErrorContains(t, load(key, configMap+"---\n"+secret).Err(), "0.yaml:5: Secret kube-system/login is in plaintext")
	require.NoError(t, load(key, "{apiVersion: v1, kind: Secret, metadata: {name: token}, data: {}}").Err())
	require.ErrorContains(t, load(key, configMap, configMap).Err(), "1.yaml:1: ConfigMap a is also declared at 0.yaml:1")
	require.ErrorContains(t, load(key, "# nothing\n").Err(), "0.yaml: the file has no Kubernetes objects")
}

func TestLoad_NestedSecret(t *testing.T) {
	key := fleettest.NewKey()
	const nested = configMap + "spec: {resources: [{apiVersion: v1, kind: Secret, stringData: {a: hunter2}}]}\n"
	set := load(key, nested)
	require.NoError(t, set.Err(), "an earlier release created it, so a rebuild must too")
	require.Len(t, set.Exposed, 1)
	require.ErrorContains(t, set.Exposed[0], "0.yaml:1: ConfigMap a has a Secret at spec.resources[0] in plaintext: ")
	require.Empty(t, load(key, key.Encrypt(nested)).Exposed)
}

func TestLoad_TotalLimit(t *testing.T) {
	key := fleettest.NewKey()
	file := func(name, padding string) string {
		return strings.Replace(configMap, "name: a", "name: "+name, 1) + padding
	}
	require.ErrorContains(t, load(key, file("a", "x: ["+strings.Repeat("a,", MaxDocumentValues)+"]")).Err(), "0.yaml:1: the document has more than 75000")
	for _, padding := range []string{"x: [" + strings.Repeat("a,", 40_000) + "]", strings.Repeat("\n", 1<<20)} {
		set := load(key, file("a", padding), key.Encrypt(file("b", padding)), file("c", padding), file("d", padding), "never read")
		require.Len(t, set.Objects, 3)
		require.Len(t, set.Problems, 1)
		require.ErrorContains(t, set.Err(), "3.yaml: with this file, the cluster's initial manifests exceed 4 MiB or 150000 keys and values; keep the CNI")
	}
}
