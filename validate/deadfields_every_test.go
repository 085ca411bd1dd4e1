package validate_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/validate"
)

// fieldCase has two values of a field in JSON, and patches that override the first: one for
// contract v1.13 and one for v1.14. An empty patch means that the field has no effect at that contract.
type fieldCase struct {
	value, other string
	v113, v114   string
	// with sets the fields that the case needs.
	with map[string]string
}

func typed(kind, fields string) string {
	return fmt.Sprintf("{apiVersion: v1alpha1, kind: %s, %s}", kind, fields)
}

func unattended(fields string) string { return typed("UnattendedInstallConfig", fields) }

const (
	onSDA = `provisioning: {diskSelector: {match: 'disk.dev_path == "/dev/sda"'}}`
	onSDZ = `provisioning: {diskSelector: {match: 'disk.dev_path == "/dev/sdz"'}}`
)

var (
	imageCase = fieldCase{value: `"example.com/a"`, other: `"example.com/b"`, v113: "machine: {install: {image: 'example.com/z:v1.14.1'}}",
		v114: unattended("installer: {image: 'example.com/z:v1.14.1'}, " + onSDA)}
	schematicCase = fieldCase{value: `"a.txt"`, other: `"b.txt"`, v113: imageCase.v113, v114: imageCase.v114}
	versionCase   = fieldCase{value: `"v1.14.0"`, other: `"v1.14.2"`, v113: imageCase.v113, v114: imageCase.v114}
	diskCase      = fieldCase{value: `"/dev/sdb"`, other: `"/dev/sdc"`, v113: "machine: {install: {disk: /dev/sdz}}", v114: unattended(onSDZ)}
)

// inConfig has every field that reaches the config.
var inConfig = map[string]fieldCase{
	"TalosCluster.spec.endpoint": {value: `"https://a.example:6443"`, other: `"https://b.example:6443"`,
		v113: "cluster: {controlPlane: {endpoint: 'https://z.example:6443'}}", v114: typed("KubeClusterConfig", "endpoint: 'https://z.example:6443'")},
	"TalosCluster.spec.talosVersion": versionCase,
	"TalosCluster.spec.kubernetesVersion": {value: `"v1.36.1"`, other: `"v1.36.2"`,
		v113: "machine: {kubelet: {image: 'example.com/kubelet:v1.36.0'}}", v114: typed("KubeletConfig", "image: 'example.com/kubelet:v1.36.0'")},
	"TalosCluster.spec.controlPlane.schedulable": {value: "false", other: "true", v113: "cluster: {allowSchedulingOnControlPlanes: true}",
		v114: typed("KubeNodeConfig", "taints: {node-role.kubernetes.io/control-plane: {$patch: delete}}")},
	"TalosCluster.spec.install.image":          imageCase,
	"TalosCluster.spec.install.schematic.file": schematicCase,
	"TalosCluster.spec.install.disk":           diskCase,
	"TalosCluster.spec.network.podSubnets": {value: `["10.50.0.0/16"]`, other: `["10.51.0.0/16"]`,
		v113: "cluster: {network: {podSubnets: [10.52.0.0/16]}}", v114: typed("KubeNetworkConfig", "podSubnets: [10.52.0.0/16]")},
	"TalosCluster.spec.network.serviceSubnets": {value: `["10.50.0.0/16"]`, other: `["10.51.0.0/16"]`,
		v113: "cluster: {network: {serviceSubnets: [10.52.0.0/16]}}", v114: typed("KubeNetworkConfig", "serviceSubnets: [10.52.0.0/16]")},
	"TalosCluster.spec.network.dnsDomain": {value: `"a.example"`, other: `"b.example"`,
		v113: "cluster: {network: {dnsDomain: z.example}}", v114: typed("KubeNetworkConfig", "dnsDomain: z.example")},
	"TalosCluster.spec.network.cni": {value: `"flannel"`, other: `"none"`,
		v113: "cluster: {network: {cni: {name: none}}}", v114: typed("KubeFlannelCNIConfig", "$patch: delete")},
	"TalosCluster.spec.network.kubeProxy": {value: "true", other: "false", with: map[string]string{"TalosCluster.spec.network.cni": `"none"`},
		v113: "cluster: {proxy: {disabled: true}}", v114: typed("KubeProxyConfig", "enabled: false")},
	"TalosCluster.spec.etcd.readUnencrypted": {value: "true", other: "false", v114: typed("KubeEtcdEncryptionConfig", "$patch: delete")},
	"TalosMachine.spec.role":                 {value: `"controlplane"`, other: `"worker"`, v113: "machine: {type: worker}", v114: "machine: {type: worker}"},
	"TalosMachine.spec.hostname": {value: `"a"`, other: `"b"`,
		v113: typed("HostnameConfig", "hostname: z"), v114: typed("HostnameConfig", "hostname: z")},
	"TalosMachine.spec.talosVersion":           versionCase,
	"TalosMachine.spec.install.image":          imageCase,
	"TalosMachine.spec.install.schematic.file": schematicCase,
	"TalosMachine.spec.install.disk":           diskCase,
	"TalosMachine.spec.install.diskSelector": {value: `{"serial": "a"}`, other: `{"serial": "b"}`,
		v113: "machine: {install: {diskSelector: {serial: z}}}", v114: unattended(onSDZ)},
	"TalosMachine.spec.install.wipe": {value: "false", other: "true",
		v113: "machine: {install: {wipe: true}}", v114: unattended(strings.Replace(onSDA, "{diskSelector", "{wipe: true, diskSelector", 1))},
	"TalosMachine.spec.labels": {value: `{"rack": "a"}`, other: `{"rack": "b"}`,
		v113: "machine: {nodeLabels: {rack: z}}", v114: typed("KubeNodeConfig", "labels: {rack: z}")},
	"TalosMachine.spec.taints": {value: `["gpu=a:NoSchedule"]`, other: `["gpu=b:NoSchedule"]`,
		v113: "machine: {nodeTaints: {gpu: 'z:NoSchedule'}}", v114: typed("KubeNodeConfig", "taints: {gpu: 'z:NoSchedule'}")},
}

// cannotBeOverridden has the fields that reach the config, and why no patch makes them dead.
var cannotBeOverridden = map[string]string{
	"TalosCluster.metadata.name": "it identifies the cluster, whatever Talos calls it",
	"TalosCluster.spec.contract": "it selects the form of the config, and is no setting",
	"TalosCluster.spec.patches":  "it is the patches",
	"TalosMachine.spec.patches":  "it is the patches",
	"TalosMachine.spec.endpoint": "Ichor connects to it, and adds it to the SANs after the patches",
}

// outsideConfig has the fields that only Ichor or the expressions of patches read.
var outsideConfig = []string{
	"TalosCluster.apiVersion", "TalosCluster.kind", "TalosCluster.metadata.labels", "TalosCluster.metadata.annotations",
	"TalosCluster.spec.id", "TalosCluster.spec.mode", "TalosCluster.spec.controlPlane.count", "TalosCluster.spec.secrets", "TalosCluster.spec.values",
	"TalosCluster.spec.initialManifests", "TalosCluster.spec.rollout", "TalosCluster.spec.etcd.defragment",
	"TalosMachine.apiVersion", "TalosMachine.kind", "TalosMachine.metadata", "TalosMachine.spec.clusterRef", "TalosMachine.spec.maintenanceEndpoint",
	"TalosMachine.spec.uuid", "TalosMachine.spec.fingerprint", "TalosMachine.spec.approved", "TalosMachine.spec.approvalDecision", "TalosMachine.spec.values",
}

// TestDeadField_EveryField finds the fields by reflection. The other kinds are no input of
// render.Render. The oracle compares only the lines of rendered configs.
func TestDeadField_EveryField(t *testing.T) {
	leaves := map[string][]int{}
	for _, kind := range []reflect.Type{reflect.TypeFor[schema.TalosCluster](), reflect.TypeFor[schema.TalosMachine]()} {
		collectLeaves(leaves, kind, kind.Name(), nil)
	}
	for field := range inConfig {
		require.Contains(t, leaves, field)
	}
	bundle := fleettest.Bundle()
	for _, field := range slices.Sorted(maps.Keys(leaves)) {
		covers := func(prefix string) bool { return strings.HasPrefix(field+".", prefix+".") }
		for _, contract := range []string{"v1.13", "v1.14"} {
			t.Run(field+"/"+contract, func(t *testing.T) {
				f := fieldFixture{t, contract, bundle}
				test, reachesConfig := inConfig[field]
				switch {
				case reachesConfig:
					f.checkOverride(field, test)
				case slices.ContainsFunc(outsideConfig, covers):
					f.checkOutside(field, leaves[field])
				case !slices.ContainsFunc(slices.Collect(maps.Keys(cannotBeOverridden)), covers):
					t.Fatal("add this field to inConfig and talos.FieldsOf, or to outsideConfig")
				}
			})
		}
	}
}

func collectLeaves(leaves map[string][]int, t reflect.Type, path string, index []int) {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct || t.PkgPath() == "time" || !t.Field(0).IsExported() || t.Field(0).Tag.Get("json") == "" {
		leaves[path] = index
		return
	}
	for field := range t.Fields() {
		if name, _, _ := strings.Cut(field.Tag.Get("json"), ","); name != "-" {
			collectLeaves(leaves, field.Type, path+"."+name, slices.Concat(index, field.Index))
		}
	}
}

type fieldFixture struct {
	*testing.T
	contract string
	bundle   *secretbundle.Bundle
}

// load returns a cluster with one control plane, some fields in JSON, and a patch.
func (f fieldFixture) load(patch string, fields ...map[string]string) *schema.Fleet {
	var documents map[string]any
	require.NoError(f, json.Unmarshal([]byte(`{
		"TalosCluster": {"apiVersion": "ichor.maesh.dev/v1alpha1", "kind": "TalosCluster", "metadata": {"name": "prod"}, "spec": {
			"id": "1f3a9c0d2b4e6f78", "endpoint": "https://10.0.0.10:6443", "talosVersion": "v1.14.1", "kubernetesVersion": "v1.36.2",
			"contract": "`+f.contract+`", "controlPlane": {"count": 1}, "secrets": {"file": "secrets.age"}, "install": {"disk": "/dev/sda"},
			"patches": {"all": [{"file": "patch.yaml"}]}}},
		"TalosMachine": {"apiVersion": "ichor.maesh.dev/v1alpha1", "kind": "TalosMachine", "metadata": {"name": "cp-1"}, "spec": {
			"clusterRef": {"name": "prod"}, "role": "controlplane", "endpoint": "10.0.0.11"}}}`), &documents))
	for _, some := range fields {
		for field, value := range some {
			parent, keys := documents, strings.Split(field, ".")
			for _, key := range keys[:len(keys)-1] {
				if parent[key] == nil {
					parent[key] = map[string]any{}
				}
				parent = parent[key].(map[string]any)
			}
			parent[keys[len(keys)-1]] = json.RawMessage(value)
		}
	}
	tree := fstest.MapFS{"patch.yaml": {Data: []byte(patch)},
		"a.txt": {Data: []byte("customization: {extraKernelArgs: [a]}")}, "b.txt": {Data: []byte("customization: {extraKernelArgs: [b]}")}}
	for kind, document := range documents {
		text, err := json.MarshalIndent(document, "", " ")
		require.NoError(f, err)
		tree[kind+".yaml"] = &fstest.MapFile{Data: text}
	}
	fleet, problems := schema.Load(tree, []string{"."})
	require.Empty(f, problems)
	return fleet
}

func (f fieldFixture) render(fleet *schema.Fleet) ([]string, error) {
	rendered, err := render.Render(fleet.Clusters[0], fleet.Machines[0], f.bundle, render.Options{Read: fleet.ReadRef})
	if err != nil {
		return nil, err
	}
	return strings.Split(string(rendered.Bytes), "\n"), nil
}

// effect counts the lines that differ between the configs for the two values of a field.
func (f fieldFixture) effect(patch, field string, test fieldCase) (lines int, _ error) {
	first, err := f.render(f.load(patch, test.with, map[string]string{field: test.value}))
	if err != nil {
		return 0, err
	}
	second, err := f.render(f.load(patch, test.with, map[string]string{field: test.other}))
	require.NoError(f, err)
	surplus := map[string]int{}
	for _, line := range first {
		surplus[line]++
	}
	for _, line := range second {
		surplus[line]--
	}
	for _, count := range surplus {
		lines += max(count, -count)
	}
	return lines, nil
}

func (f fieldFixture) findings(patch, field string, test fieldCase) (texts []string) {
	got, err := validate.RenderConfigs(f.load(patch, test.with, map[string]string{field: test.value}), nil)
	require.NoError(f, err)
	for _, finding := range got.Findings {
		texts = append(texts, finding.String())
	}
	return texts
}

func (f fieldFixture) checkOverride(field string, test fieldCase) {
	patch := map[string]string{"v1.13": test.v113, "v1.14": test.v114}[f.contract]
	unpatched, err := f.effect("", field, test)
	require.NoError(f, err)
	require.Equal(f, patch != "", unpatched > 0, "the field changes %d lines", unpatched)
	require.Empty(f, f.findings("", field, test))
	if patch == "" {
		return
	}
	findings := strings.Join(f.findings(patch, field, test), "\n")
	f.Log(findings)
	name := field[strings.LastIndex(strings.TrimSuffix(field, ".file"), ".")+1:]
	patched, err := f.effect(patch, field, test)
	if err != nil {
		require.Regexp(f, "error: config: .*(may not set|overrides spec.hostname|kubeProxy is true)", findings)
		return
	}
	require.Less(f, patched, unpatched, "the patch does not override the field")
	require.Contains(f, findings, "patch.yaml:1:")
	require.Regexp(f, strings.TrimSuffix(name, ".file")+"|install disk", findings)
	require.NotContains(f, findings, "\n", "one override is one finding")
}

// checkOutside gives a field arbitrary values, none of which may change the config.
func (f fieldFixture) checkOutside(field string, index []int) {
	fleet := f.load("")
	want, err := f.render(fleet)
	require.NoError(f, err)
	value := reflect.ValueOf(fleet.Machines[0])
	if strings.HasPrefix(field, schema.KindCluster) {
		value = reflect.ValueOf(fleet.Clusters[0])
	}
	for _, n := range index {
		value = allocated(value).Field(n)
	}
	for _, fill := range []func(reflect.Value){fillArbitrarily, func(v reflect.Value) { allocated(v).SetZero() }} {
		fill(value)
		got, err := f.render(fleet)
		require.NoError(f, err)
		require.Equal(f, want, got)
	}
}

func allocated(v reflect.Value) reflect.Value {
	if v.Kind() == reflect.Pointer && v.IsNil() {
		v.Set(reflect.New(v.Type().Elem()))
	}
	return reflect.Indirect(v)
}

func fillArbitrarily(v reflect.Value) {
	if !v.CanSet() {
		return
	}
	switch v = allocated(v); v.Kind() {
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Int, reflect.Int64:
		v.SetInt(3)
	case reflect.String, reflect.Interface:
		v.Set(reflect.ValueOf("arbitrary").Convert(v.Type()))
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fillArbitrarily(v.Index(0))
	case reflect.Map:
		item := reflect.New(v.Type().Elem()).Elem()
		fillArbitrarily(item)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.ValueOf("arbitrary"), item)
	case reflect.Struct:
		for _, field := range v.Fields() {
			fillArbitrarily(field)
		}
	}
}
