package effect

import (
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/talos/render"
)

const base = `version: v1alpha1
machine: {type: controlplane, token: abc.def, install: {disk: /dev/sda, image: 'example.com:5000/installer:v1.13.6'}}
cluster: {clusterName: prod}
`

func patched(t *testing.T, text string) config.Provider {
	t.Helper()
	var patches []configpatcher.Patch
	if text != "" {
		patch, err := configpatcher.LoadPatch([]byte(text))
		require.NoError(t, err)
		patches = append(patches, patch)
	}
	out, err := configpatcher.Apply(configpatcher.WithBytes([]byte(base)), patches)
	require.NoError(t, err)
	provider, err := out.Config()
	require.NoError(t, err)
	return provider
}

const ephemeral = "apiVersion: v1alpha1\nkind: VolumeConfig\nname: EPHEMERAL\n"

func encrypted(passphrase string) string {
	return ephemeral + "encryption: {provider: luks2, keys: [{slot: 0, static: {passphrase: " + passphrase + "}}]}"
}

func TestClassify(t *testing.T) {
	const (
		manifest = "cluster: {inlineManifests: [{name: a, contents: one}]}"
		module   = "machine: {kernel: {modules: [{name: zfs}]}}"
	)
	for _, c := range []struct {
		from, to string
		when     When
		field    string
	}{
		{"", "machine: {sysctls: {a: b}}", Live, ""},
		{"", "cluster: {apiServer: {extraArgs: {event-ttl: 2h}}}", Live, ""},
		{"", "machine: {install: {image: 'example.com:5000/installer:v1.13.7'}}", Live, ""},
		{"", manifest, Live, ""},
		{"", module, Live, ""},
		{"cluster: {proxy: {disabled: true}}", "", Live, ""},
		{"machine: {type: worker}", "machine: {type: worker}\ncluster: {proxy: {mode: ipvs}}", Live, ""},
		{"", "cluster: {etcd: {extraArgs: {quota-backend-bytes: '1'}}}", AtReboot, "cluster.etcd"},
		{"", "machine: {env: {A: b}}", AtReboot, "machine.env"},
		{"", "apiVersion: v1alpha1\nkind: EnvironmentConfig\nvariables: {A: b}", AtReboot, "EnvironmentConfig"},
		{"", "machine: {registries: {config: {a: {auth: {password: b}}}}}", AtReboot, "registries.auth"},
		{"", "machine: {registries: {config: {a: {tls: {insecureSkipVerify: true}}}, mirrors: {b: {endpoints: ['https://a']}}}}", Live, ""},
		{"machine: {registries: {config: {a: {auth: {password: b}}}}}", "apiVersion: v1alpha1\nkind: RegistryAuthConfig\nname: a\npassword: b", Live, ""},
		{module, "", AtReboot, "machine.kernel.modules"},
		{encrypted("old"), encrypted("new"), AtReboot, "volumes.encryption"},
		{"", "machine: {install: {image: 'example.com/other:v1.13.6'}}", AtUpgrade, InstallImage},
		{"", "machine: {install: {extensions: [{image: a}]}}", Never, "machine.install.extensions"},
		{"machine: {install: {extensions: [{image: a}]}}", "", Live, ""},
		{"", "machine: {install: {extraKernelArgs: [quiet]}}", AtUpgrade, "machine.install"},
		{"", "machine: {install: {disk: /dev/sdb}}", Never, "machine.install.disk"},
		{"", ephemeral + "provisioning: {maxSize: 10GiB}", Never, "volumes.provisioning"},
		{manifest, "cluster: {inlineManifests: [{name: a, contents: two}]}", Never, "cluster.inlineManifests"},
		{manifest, "", Never, "cluster.inlineManifests"},
		{"cluster: {extraManifests: ['https://example.com/a']}", "", Never, "cluster.extraManifests"},
		{"", "cluster: {proxy: {mode: ipvs}}", Never, "cluster.proxy"},
		{"", "cluster: {coreDNS: {disabled: true}}", Never, "cluster.coreDNS"},
		{"", "cluster: {network: {cni: {name: none}}}", Never, "cluster.network.cni"},
	} {
		from, to := patched(t, c.from), patched(t, c.to)
		var want Change
		switch c.when {
		case AtReboot:
			want.Reboot = []string{c.field}
		case AtUpgrade, Never:
			want.Deferred = []string{c.field}
			require.Contains(t, display.Text(Explain(c.when, want.Deferred)), c.field)
			require.NotEqual(t, Hash(from, c.field), Hash(to, c.field))
		}
		got, err := Classify(from, to, "v1.13.6")
		require.NoError(t, err)
		require.Equal(t, want, got, "from %q to %q", c.from, c.to)
	}
}

func TestBreaksBoot(t *testing.T) {
	plain, luks := patched(t, ""), patched(t, encrypted("old"))
	require.Contains(t, BreaksBoot(plain, luks, render.Installation{}), "EPHEMERAL")
	require.Contains(t, BreaksBoot(luks, plain, render.Installation{EphemeralEncrypted: fact.Yes}), "EPHEMERAL")
	require.Empty(t, BreaksBoot(luks, patched(t, encrypted("new")), render.Installation{EphemeralEncrypted: fact.Yes}))

	// The machine has accepted encryption for a volume that is not encrypted.
	require.NotEmpty(t, BreaksBoot(luks, luks, render.Installation{EphemeralEncrypted: fact.No}))
	require.Empty(t, BreaksBoot(luks, plain, render.Installation{EphemeralEncrypted: fact.No}))
}
