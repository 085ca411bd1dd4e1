package importer

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/rotatepatcher"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/cmd/ichor/internal/author/configdiff"
	"ichor.maesh.dev/talos/render"
)

const etcdMember = "{apiVersion: v1alpha1, kind: EtcdMemberConfig, advertisedSubnets: [10.0.0.0/24]}"

// importAll imports the cluster with the contract that its configs show.
func (c fakeCluster) importAll(t *testing.T) *Fleet {
	source := c.source(t)
	require.NoError(t, source.discover(t.Context(), c, cp, nil, false))
	return mustBuild(t, source)
}

// useEtcdOf gives a control plane the form of etcd's settings that a contract generates.
func (c fakeCluster) useEtcdOf(t *testing.T, address string, source *Source, contract *config.VersionContract) {
	other, _ := newClusterWith(t, source.Bundle.Secrets(), contract, "v1.15.0")
	changes, err := configdiff.Between(c[address].Active, other[cp].Active)
	require.NoError(t, err)
	c[address].Active, err = applyWithin(c[address].Active, changes, []string{etcdSection, etcdCAKind, etcdMemberKind})
	require.NoError(t, err)
}

func TestBuild_Talos115Keys(t *testing.T) {
	for name, pqc := range map[string][]secrets.PKI{"P-384": nil, "ML-DSA": secrets.PQCSupportedPKIs()} {
		bundle, err := secrets.NewBundle(secrets.NewClock(), config.TalosVersion1_15, secrets.WithECDSAServiceAccountKey(), secrets.WithPQC(pqc...))
		require.NoError(t, err)
		c, source := newClusterWith(t, bundle, config.TalosVersion1_15, "v1.15.0")
		require.Equal(t, bundle.Certs, source.Bundle.Secrets().Certs, name)
		fleet := c.importAll(t)
		require.Empty(t, patchNames(fleet), name)
		require.Empty(t, fleet.Notes, name)
		require.Contains(t, string(fleet.files["cluster.yaml"]), "contract: v1.15")
	}
}

func TestBuild_Talos115Documents(t *testing.T) {
	const kind = "apiVersion: v1alpha1\nkind: "
	for _, contract := range []string{"v1.14", "v1.15"} {
		c, _ := newCluster(t, contract, "v1.15.0")
		c.patch(t, kind+"DiskSMARTConfig\ninterval: 2h", cp, w1, w2)
		c.patch(t, kind+"WorkloadResourceConfig\nreserved: {memory: 3GiB}", w1, w2)
		c.patch(t, kind+"InlineDataVolumeConfig\nname: marked\nsecret: true\nfiles: {planted: {contents: planted}}", w1)
		c.patch(t, kind+"InlineDataVolumeConfig\nname: unmarked\nfiles: {a: {contents: planted}}", w2)
		c.patch(t, kind+`KubeAuthenticationWebhookConfig
kubeconfig: |
  {apiVersion: v1, kind: Config, current-context: a, clusters: [{name: a, cluster: {server: "https://example.com/planted"}}],
   users: [{name: a, user: {}}], contexts: [{name: a, context: {cluster: a, user: a}}]}`, cp)
		fleet := c.importAll(t)
		require.Contains(t, string(fleet.files["cluster.yaml"]), "contract: "+contract)
		require.NotContains(t, strings.Join(fleet.Notes, "\n"), "planted")
		encrypted := 0
		for name, text := range fleet.files {
			if strings.Contains(string(text), "planted") {
				require.Equal(t, encryptedExtension, filepath.Ext(name))
				encrypted++
			}
		}
		require.Equal(t, 3, encrypted)
	}
}

func TestBuild_EitherFormOfEtcd(t *testing.T) {
	t.Run("documents in a config of 1.14", func(t *testing.T) {
		c, source := newCluster(t, "v1.14", "v1.15.0")
		c.useEtcdOf(t, cp, source, config.TalosVersion1_15)
		c.patch(t, etcdMember, cp)
		fleet := c.importAll(t)
		require.Empty(t, fleet.Notes)
		require.Contains(t, string(fleet.files["patches/controlplane/etcd.yaml"]), "kind: EtcdMemberConfig")
	})
	t.Run("documents in a config of 1.13", func(t *testing.T) {
		c, source := newCluster(t, "v1.13", "v1.15.0")
		c.useEtcdOf(t, cp, source, config.TalosVersion1_15)
		c.patch(t, etcdMember, cp)
		fleet := c.importAll(t)
		require.Contains(t, strings.Join(fleet.Notes, "\n"), "need 'ichor cluster adopt'")
		require.Regexp(t, `(?s)^cluster:.*10\.0\.0\.0/24`, string(fleet.files["patches/controlplane/etcd.yaml"]))
	})
	t.Run("the section on a second control plane", func(t *testing.T) {
		c, source := newCluster(t, "v1.15", "v1.15.0")
		c[w1].Active = c[cp].Active
		c.useEtcdOf(t, w1, source, config.TalosVersion1_14)
		c.patch(t, "cluster: {etcd: {extraArgs: {log-level: planted}}}", w1)
		require.NoError(t, source.discover(t.Context(), c, cp, nil, false))
		source.Nodes[1].Secret = []configdiff.Change{configdiff.At("cluster.etcd.extraArgs.log-level")}
		fleet := mustBuild(t, source)
		require.Equal(t, []string{"patches/machines/n1.age"}, patchNames(fleet))
		require.Regexp(t, "(?s)EtcdMemberConfig.*planted", string(fleet.files["patches/machines/n1.age"]))
	})
	t.Run("both", func(t *testing.T) {
		c, source := newCluster(t, "v1.14", "v1.15.0")
		c.patch(t, etcdMember, cp)
		fleet := c.importAll(t)
		require.Contains(t, strings.Join(fleet.Notes, "\n"), "no node runs this config")
		require.Regexp(t, `(?s)^cluster:.*10\.0\.0\.0/24`, string(fleet.files["patches/controlplane/etcd.yaml"]))

		c.patch(t, "cluster: {etcd: {listenSubnets: [10.0.0.0/24]}}", cp)
		require.NoError(t, source.discover(t.Context(), c, cp, nil, false))
		_, err := Build(t.Context(), source, Options{})
		require.ErrorContains(t, err, "keep only one")
	})
}

func TestBuild_RefusesEtcdCARotation(t *testing.T) {
	c, source := newCluster(t, "v1.15", "v1.15.0")
	next, err := secrets.NewEtcdCA(time.Now(), config.TalosVersion1_15)
	require.NoError(t, err)
	c[w1].Active, err = rotatepatcher.EtcdAddAcceptedCA(next.CrtPEM)(c[cp].Active)
	require.NoError(t, err)
	text, err := c[w1].Active.EncodeBytes()
	require.NoError(t, err)
	_, err = render.ImportBundle(text)
	require.ErrorContains(t, err, "finish the CA rotation first")

	// The rotation has not reached the control plane that the bundle comes from.
	require.NoError(t, source.discover(t.Context(), c, cp, nil, false))
	for _, source.Contract = range []string{"v1.15", "v1.14"} {
		_, err = Build(t.Context(), source, Options{})
		require.ErrorContains(t, err, "finish the CA rotation first", source.Contract)
	}
}

func TestReadConfigs_NamesAnUnknownKind(t *testing.T) {
	c, _ := newCluster(t, "v1.15", "v1.15.0")
	text, err := c[cp].Active.EncodeBytes()
	require.NoError(t, err)
	text = append(text, "---\n{apiVersion: v1alpha1, kind: FutureConfig, name: planted}\n"...)
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, cp+".yaml"), text, 0o600))
	_, fromConfigs := ReadConfigs(t.Context(), ConfigsOptions{Dir: dir, Files: Files{ReadFile: os.ReadFile}})
	_, fromBundle := render.ImportBundle(text)
	for _, err := range []error{fromConfigs, fromBundle} {
		require.ErrorContains(t, err, "unknown kind FutureConfig; this Ichor reads configs up to Talos")
		require.NotContains(t, err.Error(), "planted")
	}
}
