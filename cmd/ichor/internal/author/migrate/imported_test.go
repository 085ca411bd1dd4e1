package migrate

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/talos/machineconfig/meaning"
	"ichor.maesh.dev/talos/render"
)

func (f files) settings(t *testing.T, machine string) meaning.Settings {
	fleet := f.load(t)
	configs, err := renderAll(fleet)
	require.NoError(t, err)
	return meaning.Of(configs[machine])
}

const forControlPlanes = "  patches:\n    controlPlane:\n    - file: p.yaml\n"

func TestPrepare_ConvertsWhatImportWrites(t *testing.T) {
	const auditLevel, audit = "KubeAuditPolicyConfig.configuration.rules[0].level", "cluster: {apiServer: {auditPolicy: {$patch: delete}}}"
	const files = `machine: {files: [{op: create, path: /etc/cri/conf.d/20-customization.part, content: "a = 1"},
  {op: overwrite, path: /etc/nfsmount.conf, permissions: 0o600, content: b}, {op: create, path: /var/c, content: c}]}`
	for name, c := range map[string]struct{ contract, patch, setting, want string }{
		"hostname document": {"v1.11", "machine: {features: {stableHostname: {$patch: delete}}}\n---\n{apiVersion: v1alpha1, kind: HostnameConfig, hostname: one}",
			"HostnameConfig.hostname", "one"},
		"node mask": {"v1.13", `cluster: {network: {podSubnets: [10.244.0.0/16, "fd00:1::/104"], serviceSubnets: [10.96.0.0/12, "fd00:2::/112"]},
  controllerManager: {extraArgs: {node-cidr-mask-size-ipv6: "120"}}}`, "KubeNetworkConfig.nodeCIDRMaskSizeIPv6", "120"},
		"deleted audit policy":           {"v1.13", audit, auditLevel, "Metadata"},
		"deleted audit policy, at v1.14": {"v1.14", audit, auditLevel, "Metadata"},
		"containerd":                     {"v1.13", files, "CRICustomizationConfig/custom.content", "a = 1"},
		"file in /etc, at v1.14":         {"v1.14", files, "EtcFileConfig/nfsmount.conf.contents", "b"},
	} {
		t.Run(name, func(t *testing.T) {
			spec := listed
			if c.patch == audit { // Workers have no policy to delete.
				spec = forControlPlanes
			}
			f := newFleet(c.contract, spec).with("p.yaml", c.patch).replace("cp-1.yaml", "hostname: cp-1", "").replace("w-1.yaml", "hostname: w-1", "")
			_, err := f.migrate(t)
			require.NoError(t, err)
			require.Equal(t, c.want, f.settings(t, "cp-1").Get(c.setting))
		})
	}
}

func TestPrepare_KeepsTheInstallerBesideAPatchedDisk(t *testing.T) {
	f := newFleet("v1.13", listed).with("p.yaml", "machine: {install: {disk: /dev/vda}}").replace("cluster.yaml", "  install: {disk: /dev/sda}\n", "")
	_, err := f.migrate(t)
	require.NoError(t, err)
	install := f.settings(t, "w-1").Under("UnattendedInstallConfig.")
	require.Contains(t, install["installer.image"], ":v1.14.1")
	require.Contains(t, install["provisioning.diskSelector"], "/dev/vda")
}

// Import deletes each generated setting that the imported config lacks.
func TestLong_Prepare_ConvertsTheDeletionOfEachDefault(t *testing.T) {
	for _, contract := range []string{"v1.11", "v1.13"} {
		fleet := newFleet(contract, "").load(t)
		configs, err := renderAll(fleet)
		require.NoError(t, err)
		text, err := configs["cp-1"].Bytes()
		require.NoError(t, err)
		var generated yaml.Node
		require.NoError(t, yaml.Unmarshal(text, &generated))
		converted := 0
		eachField(generated.Content[0], nil, func(path []string) {
			// No cluster runs without a network.
			if strings.Join(path, ".") == "cluster.network" {
				return
			}
			patch := "{" + strings.Join(path, ": {") + ": {$patch: delete}" + strings.Repeat("}", len(path))
			f := newFleet(contract, forControlPlanes).with("p.yaml", patch)
			fleet := f.load(t)
			configs, invalid := renderAll(fleet)
			if invalid != nil {
				return
			}
			if i := render.ImagesOf(configs["cp-1"]); slices.Contains([]string{i.Kubelet, i.APIServer, i.ControllerManager, i.Scheduler, i.Proxy, i.Installer}, "") {
				return // Import always keeps the images.
			}
			converted++
			t.Run(contract+"/"+strings.Join(path, "."), func(t *testing.T) {
				_, err := f.migrate(t)
				require.NoError(t, err)
			})
		})
		require.Greater(t, converted, 15, fmt.Sprint("deletions at ", contract))
	}
}

func eachField(node *yaml.Node, path []string, visit func(path []string)) {
	for n := 0; node.Kind == yaml.MappingNode && n < len(node.Content); n += 2 {
		field := append(path[:len(path):len(path)], node.Content[n].Value)
		visit(field)
		eachField(node.Content[n+1], field, visit)
	}
}
