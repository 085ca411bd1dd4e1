package meaning

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config"
	coreconfig "github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	"github.com/siderolabs/talos/pkg/machinery/config/generate"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/siderolabs/talos/pkg/machinery/config/machine"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
	"github.com/stretchr/testify/require"
)

// The contract of the bundle is old, because its ECDSA key is quick to generate.
var bundle = sync.OnceValues(func() (*secrets.Bundle, error) { return secrets.NewBundle(secrets.NewClock(), config.TalosVersion1_6) })

func generated(t testing.TB, minor int, role machine.Type, patches ...string) config.Provider {
	t.Helper()
	keys, err := bundle()
	require.NoError(t, err)
	input, err := generate.NewInput("prod", "https://10.0.0.10:6443", "1.35.0", generate.WithSecretsBundle(keys),
		generate.WithVersionContract(&config.VersionContract{Major: 1, Minor: minor}))
	require.NoError(t, err)
	provider, err := input.Config(role)
	require.NoError(t, err)
	for _, patch := range patches {
		loaded, err := configloader.NewFromBytes([]byte(patch), configloader.WithAllowPatchDelete())
		require.NoError(t, err)
		provider, err = configpatcher.StrategicMerge(provider, configpatcher.NewStrategicMergePatch(loaded))
		require.NoError(t, err)
	}
	return provider
}

func lines(changes []Change) (found []string) {
	for _, c := range changes {
		found = append(found, fmt.Sprintf("%s: %s -> %s", c.Setting, c.Before, c.After))
	}
	return found
}

func typed(kind, fields string) string {
	return "{apiVersion: v1alpha1, kind: " + kind + ", " + fields + "}"
}

func TestCompare_BothFormsGiveTheSameChange(t *testing.T) {
	for _, tt := range []struct{ old, typed, want string }{
		{"cluster: {apiServer: {extraArgs: {event-ttl: 2h}}}", typed("KubeAPIServerConfig", "extraArgs: {event-ttl: 2h}"),
			"KubeAPIServerConfig.extraArgs.event-ttl:  -> 2h"},
		{"cluster: {network: {podSubnets: [10.200.0.0/16]}}", typed("KubeNetworkConfig", "podSubnets: [10.200.0.0/16]"),
			"KubeNetworkConfig.podSubnets: 10.244.0.0/16 -> 10.200.0.0/16"},
		{"machine: {kubelet: {extraConfig: {serializeImagePulls: false}}}", typed("KubeletConfig", "config: {serializeImagePulls: false}"),
			"KubeletConfig.config.serializeImagePulls:  -> false"},
		{"machine: {nodeLabels: {edge: ''}}", typed("KubeNodeConfig", "labels: {edge: ''}"), "KubeNodeConfig.labels.edge:  -> "},
		{"machine: {sysctls: {vm.swappiness: '0'}}", typed("SysctlConfig", "params: {vm.swappiness: '0'}"), "SysctlConfig.params.vm.swappiness:  -> 0"},
		{"machine: {kernel: {modules: [{name: nbd}]}}", typed("KernelModuleConfig", "name: nbd"), "KernelModuleConfig/nbd.name:  -> nbd"},
		{"machine: {registries: {config: {r.example: {auth: {username: u}}}}}", typed("RegistryAuthConfig", "name: r.example, username: u"),
			"RegistryAuthConfig/r.example.username:  -> u"},
		{"machine: {systemDiskEncryption: {state: {provider: luks2, keys: [{slot: 1, nodeID: {}}]}}}",
			typed("VolumeConfig", "name: STATE, encryption: {provider: luks2, keys: [{slot: 1, nodeID: {}}]}"),
			"VolumeConfig/STATE.encryption.keys/1.nodeID:  -> nodeid"},
		{"machine: {install: {disk: /dev/sdb}}", typed("UnattendedInstallConfig", `provisioning: {wipe: false, diskSelector: {match: 'disk.dev_path == "/dev/sdb"'}}`),
			`UnattendedInstallConfig.provisioning.diskSelector:  -> disk.dev_path == "/dev/sdb"`},
	} {
		old := lines(Compare(generated(t, 13, machine.TypeControlPlane), generated(t, 13, machine.TypeControlPlane, tt.old)))
		require.Contains(t, old, tt.want)
		require.Equal(t, old, lines(Compare(generated(t, 14, machine.TypeControlPlane), generated(t, 14, machine.TypeControlPlane, tt.typed))))
	}
}

func TestCompare_KindWithOneForm(t *testing.T) {
	bond := func(mode string) config.Provider {
		return generated(t, 14, machine.TypeWorker, typed("BondConfig", "name: bond0, links: [eth0, eth1], bondMode: "+mode))
	}
	require.Equal(t, []Change{{"BondConfig/bond0.bondMode", "802.3ad", "active-backup", []string{"bond0", "bondMode"}}},
		Compare(bond("802.3ad"), bond("active-backup")))
}

func TestCompare_Contracts(t *testing.T) {
	const common = "FilesystemTrimConfig SecurityProfileConfig.workloadIsolation VolumeConfig/EPHEMERAL.mount.secure"
	for role, want := range map[machine.Type]string{
		machine.TypeWorker: common,
		machine.TypeControlPlane: common + ` KubeAPIServerConfig.extraVolumes/ca-roots KubeAPIServerConfig.startupProbesEnabled
			KubeAPIServerConfig.useAuthenticationConfig KubeAuthenticationConfig KubeProxyConfig.useConfigFile
			KubeEtcdEncryptionConfig.config.resources[0].providers[1].identity`,
	} {
		prefixes, seen := strings.Fields(want), map[int]bool{}
		for _, c := range Compare(generated(t, 13, role), generated(t, 14, role)) {
			n := slices.IndexFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(c.Setting, prefix) })
			require.NotEqual(t, -1, n, "%s of a %s differs", c.Setting, role)
			seen[n] = true
		}
		require.Len(t, seen, len(prefixes), role)
	}
}

// A setting that only the v1alpha1 document's accessor returns would otherwise never differ.
func TestSections_CoverTheOldForm(t *testing.T) {
	old := reflect.TypeFor[*v1alpha1.Config]()
	underOldNames := []string{"EtcdCAConfig", "EtcdMemberConfig", "SeccompProfiles"} // The next test covers these.
	for method := range reflect.TypeFor[coreconfig.Config]().Methods() {
		if _, has := old.MethodByName(method.Name); has && !slices.Contains(underOldNames, method.Name) {
			require.True(t, slices.ContainsFunc(sections, func(s section) bool { return s.accessor == method.Name }), method.Name)
		}
	}
}

func TestCompare_EtcdAndSeccompInBothForms(t *testing.T) {
	old := Of(generated(t, 14, machine.TypeControlPlane,
		"{cluster: {etcd: {extraArgs: {a: b}}}, machine: {seccompProfiles: [{name: a, value: {defaultAction: LOG}}]}}"))
	moved := Of(generated(t, 15, machine.TypeControlPlane,
		typed("EtcdMemberConfig", "extraArgs: {a: b}"), typed("SeccompProfileConfig", "name: a, profile: {defaultAction: LOG}")))
	for _, prefix := range []string{"cluster.etcd.extraArgs.", "cluster.etcd.ca.", "machine.seccompProfiles/"} {
		require.NotEmpty(t, old.Under(prefix), prefix)
		require.Equal(t, old.Under(prefix), moved.Under(prefix), prefix)
	}
}

func TestOf_IncompleteConfigs(t *testing.T) {
	require.Nil(t, Of(nil))
	for text, whole := range map[string]bool{
		typed("HostnameConfig", "hostname: a"):                            false,
		"{version: v1alpha1, machine: {type: controlplane}, cluster: {}}": true,
	} {
		provider, err := configloader.NewFromBytes([]byte(text))
		require.NoError(t, err)
		require.Equal(t, whole, Of(provider) != nil, text)
	}
}
