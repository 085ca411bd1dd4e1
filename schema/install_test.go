package schema

import (
	"cmp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	kernelArgs   = "customization: {extraKernelArgs: [noapic, nolapic]}\n"
	kernelArgsID = "9cba8e32753f91a16c1837ab8abf356af021706ef284aef07380780177d9a06c"
)

func TestTarget(t *testing.T) {
	a, b := strings.Repeat("a", 64), strings.Repeat("b", 64)
	refA, refB := &SchematicRef{ID: a}, &SchematicRef{ID: b}
	const secure, custom = "f.example/metal-installer-secureboot", "r.example/installer"
	for name, c := range map[string]struct {
		cluster            InstallSpec
		machine            MachineInstall
		version, image, id string
	}{
		"default":                   {image: LegacyInstaller, id: EmptySchematic},
		"default from 1.14":         {version: "v1.14.0-rc.1", image: FactoryInstaller + "/" + EmptySchematic, id: EmptySchematic},
		"custom image":              {cluster: InstallSpec{Image: custom}, image: custom},
		"ID in the image":           {cluster: InstallSpec{Image: secure + "/" + a}, image: secure + "/" + a, id: a},
		"schematic":                 {cluster: InstallSpec{Schematic: refA}, image: FactoryInstaller + "/" + a, id: a},
		"own schematic":             {cluster: InstallSpec{Image: secure, Schematic: refA}, machine: MachineInstall{Schematic: refB}, image: secure + "/" + b, id: b},
		"own schematic replaces ID": {cluster: InstallSpec{Image: secure + "/" + a}, machine: MachineInstall{Schematic: refB}, image: secure + "/" + b, id: b},
		"own image":                 {cluster: InstallSpec{Schematic: refA}, machine: MachineInstall{Image: secure}, image: secure + "/" + a, id: a},
		"own image with ID":         {cluster: InstallSpec{Schematic: refA}, machine: MachineInstall{Image: secure + "/" + b}, image: secure + "/" + b, id: b},
		"own custom image":          {cluster: InstallSpec{Image: secure + "/" + a}, machine: MachineInstall{Image: custom}, image: custom},
	} {
		version := cmp.Or(c.version, "v1.13.6")
		want := InstallTarget{Version: version, Image: c.image + ":" + version, Schematic: c.id, Declared: c.cluster != InstallSpec{}}
		cluster := ClusterSpec{TalosVersion: "v1.13.6", Install: c.cluster}
		require.Equal(t, want, cluster.Target(MachineSpec{TalosVersion: c.version, Install: &c.machine}), name)
	}
}

// clusterWith returns a cluster whose line 11 is field.
func clusterWith(field string) string {
	return `apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosCluster
metadata: {name: prod}
spec:
  id: 1f3a9c0d2b4e6f78
  endpoint: https://10.0.0.10:6443
  talosVersion: v1.13.6
  kubernetesVersion: v1.36.2
  controlPlane: {count: 1}
  secrets: {file: secrets.age}
  ` + field + "\n"
}

func TestLoad_Schematic(t *testing.T) {
	files := map[string]string{"prod/c.yaml": clusterWith("install: {schematic: {file: ../s.yaml}}"), "s.yaml": kernelArgs}
	fleet, problems := loadAll(files)
	requireClean(t, problems)
	require.Equal(t, kernelArgsID, fleet.Clusters[0].Spec.Target(MachineSpec{}).Schematic)

	files["s.yaml"] = "customization:\n  extensions: []\n"
	fleet, problems = loadAll(files)
	require.Empty(t, fleet.Clusters)
	require.Regexp(t, `^prod/c.yaml:11:31: \[prod\] cannot read the schematic s.yaml: .*line 2: field extensions not found\n$`, lines(problems))
}

func TestLoad_InvalidUpgradeFields(t *testing.T) {
	gate := func(resource, rest string) string {
		return "{name: a, expr: 'true', resource: {apiVersion: v1, " + resource + "}" + rest + "}"
	}
	gates := func(all ...string) string { return "rollout: {gates: [" + strings.Join(all, ",") + "]}" }
	for field, want := range map[string]string{
		"install: {schematic: {file: missing.yaml}}":                                   "cannot read the schematic missing.yaml",
		"install: {schematic: {file: s.txt}, image: f.example/i/" + kernelArgsID + "}": "ends with a schematic ID",
		"rollout: {rebootMode: hard}":                                                  "kexec, default or powercycle",
		"rollout: {manifests: some}":                                                   "builtin, all or none",
		"rollout: {storage: {longhorn: , rookCeph: {}}}":                               "longhorn is empty; write {}",
		gates(gate("kind: Secret", "")):                                                "cannot select Secrets",
		gates(gate("kind: Pod, name: a, selector: {a: b}", "")):                        "both name and selector",
		gates(gate("kind: Pod", ", for: 1h")):                                          "times out after 30m",
		gates(gate("kind: Pod", ""), gate("kind: Node", "")):                           `repeats "a"`,
	} {
		_, problems := loadAll(map[string]string{"c.yaml": clusterWith(field), "s.txt": kernelArgs})
		require.Len(t, problems, 1, field)
		require.Contains(t, problems[0].Message, want)
		require.Equal(t, 11, problems[0].Line, field)
	}
}
