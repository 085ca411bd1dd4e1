package importer

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/generate"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	talosmachine "github.com/siderolabs/talos/pkg/machinery/config/machine"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/cmd/ichor/internal/author/configdiff"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
	"ichor.maesh.dev/talos/render"
)

const cp, w1, w2 = "10.0.0.1", "10.0.0.2", "10.0.0.3"

// fakeCluster has observations by address.
type fakeCluster map[string]*talos.Observation

func (c fakeCluster) Observe(_ context.Context, target talos.Target) talos.Observation {
	if o := c[target.Endpoint]; o != nil {
		return *o
	}
	return talos.Observation{Problem: "no route to host"}
}

func (c fakeCluster) patch(t *testing.T, text string, addresses ...string) {
	for _, address := range addresses {
		var err error
		c[address].Active, err = configdiff.Apply(c[address].Active, []byte(text))
		require.NoError(t, err)
	}
}

func newCluster(t *testing.T, generatedFor, version string) (fakeCluster, *Source) {
	contract, err := config.ParseContractFromVersion(generatedFor)
	require.NoError(t, err)
	keys := config.TalosVersion1_6 // It has no slow RSA key.
	if keys.Greater(contract) {
		keys = contract
	}
	bundle, err := secrets.NewBundle(secrets.NewClock(), keys)
	require.NoError(t, err)
	return newClusterWith(t, bundle, contract, version)
}

func newClusterWith(t *testing.T, bundle *secrets.Bundle, contract *config.VersionContract, version string) (fakeCluster, *Source) {
	input, err := generate.NewInput("lab", "https://10.0.0.10:6443", "1.35.2", generate.WithSecretsBundle(bundle), generate.WithVersionContract(contract),
		generate.WithInstallDisk("/dev/sda"), generate.WithInstallImage(schema.FactoryInstaller+"/"+schema.EmptySchematic+":"+version))
	require.NoError(t, err)
	c := fakeCluster{}
	for i, kind := range []talosmachine.Type{talosmachine.TypeControlPlane, talosmachine.TypeWorker, talosmachine.TypeWorker} {
		active, err := input.Config(kind)
		require.NoError(t, err)
		address, name := fmt.Sprint("10.0.0.", i+1), fmt.Sprint("n", i)
		c[address] = &talos.Observation{Mode: talos.ModeConfigured, Active: active, Hostname: name, TalosVersion: version,
			UUID: fmt.Sprint("4c4c4544-0039-3310-8052-b4c04f4a325", i), Installation: render.Installation{Known: true}}
		c[cp].Discovery = append(c[cp].Discovery, talos.DiscoveredMember{Name: name, Addresses: []string{"192.0.2.1", address}})
	}
	return c, c.source(t)
}

// source takes the contract and the secrets from the control plane's current config.
func (c fakeCluster) source(t *testing.T) *Source {
	text, err := c[cp].Active.EncodeBytes()
	require.NoError(t, err)
	source := &Source{Contract: render.ContractOf(text), Unclassified: true}
	source.Bundle, err = render.ImportBundle(text)
	require.NoError(t, err)
	return source
}

func mustBuild(t *testing.T, source *Source) *Fleet {
	fleet, err := Build(t.Context(), source, Options{Now: time.Now()})
	require.NoError(t, err)
	return fleet
}

func patchNames(fleet *Fleet) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(fleet.files)), func(name string) bool { return !strings.HasPrefix(name, "patches/") })
}

func TestBuild_GeneratedConfigsNeedNoPatches(t *testing.T) {
	for _, contract := range []string{"v1.2", "v1.8", "v1.12", "v1.14"} {
		c, source := newCluster(t, contract, "v1.14.1")
		require.NoError(t, source.discover(t.Context(), c, cp, nil, false))
		fleet := mustBuild(t, source)
		require.Empty(t, patchNames(fleet), contract)
		require.Contains(t, string(fleet.files["cluster.yaml"]), "schedulable: false")
	}
}

func TestBuild_FactorsDocuments(t *testing.T) {
	c, source := newCluster(t, "v1.14", "v1.14.1")
	const kind = "apiVersion: v1alpha1\nkind: "
	c.patch(t, kind+"EnvironmentConfig\nvariables: {A: b}", cp, w1, w2)
	c.patch(t, kind+"KubeletConfig\nconfig: {maxPods: 20}", w1, w2)
	c.patch(t, kind+"KubeFlannelCNIConfig\n$patch: delete", cp)
	c.patch(t, kind+"KubeNodeConfig\nlabels: {$patch: delete}\ntaints: {$patch: delete}", cp)
	c.patch(t, kind+"KubeNodeConfig\nlabels: {rack: a}", w1)
	c.patch(t, kind+"UnattendedInstallConfig\nprovisioning: {diskSelector: {match: disk.transport == 'nvme'}}", w2)
	require.NoError(t, source.discover(t.Context(), c, cp, nil, false))
	fleet := mustBuild(t, source)
	require.Equal(t, []string{"patches/all/machine.age", "patches/controlplane/remove-defaults.yaml", "patches/machines/n2.yaml",
		"patches/worker/kubelet.yaml"}, patchNames(fleet))
	require.Regexp(t, "(?s)schedulable: true.*cni: none", string(fleet.files["cluster.yaml"]))
	require.Contains(t, string(fleet.files["machines/n1.yaml"]), "rack: a")
}

func TestBuild_KeepsDocumentOrder(t *testing.T) {
	c, source := newCluster(t, "v1.14", "v1.14.1")
	const alias = "apiVersion: v1alpha1\nkind: LinkAliasConfig\nselector: {match: 'true'}\nname: "
	const authorizer = "apiVersion: v1alpha1\nkind: KubeAuthorizerConfig\nname: node\n"
	c.patch(t, alias+"first", w1)
	c.patch(t, alias+"second", cp, w1, w2)
	c.patch(t, authorizer+"$patch: delete", cp)
	c.patch(t, authorizer+"type: Node", cp)
	require.NoError(t, source.discover(t.Context(), c, cp, nil, false))
	fleet := mustBuild(t, source)
	require.Regexp(t, "(?s)first.*second", string(fleet.files["patches/machines/n1.yaml"]))
	require.Regexp(t, "(?s)rbac.*node", string(fleet.files["patches/controlplane/kubernetes.yaml"]))
}

func TestBuild_UntestedTalos(t *testing.T) {
	c, source := newCluster(t, talosrelease.Newest, talosrelease.Untested+".0")
	require.NoError(t, source.discover(t.Context(), c, cp, nil, false))
	_, err := Build(t.Context(), source, Options{Now: time.Now()})
	require.ErrorContains(t, err, "add --observe")
	fleet, err := Build(t.Context(), source, Options{Now: time.Now(), Observe: true})
	require.NoError(t, err)
	require.Contains(t, string(fleet.files["cluster.yaml"]), "allow-untested: "+talosrelease.Untested)
	require.Contains(t, strings.Join(fleet.Notes, "\n"), "not tested")
}

func TestBuild_KeepsEachPlatform(t *testing.T) {
	c, source := newCluster(t, "v1.13", "v1.13.2")
	c[cp].Installation.Platform = "nocloud"
	c[w1].Installation.Platform = "nocloud"
	c[w2].Installation.Platform = "metal"
	require.NoError(t, source.discover(t.Context(), c, cp, nil, false))
	fleet := mustBuild(t, source)
	require.Contains(t, string(fleet.files["cluster.yaml"]), "/nocloud-installer/"+schema.EmptySchematic)
	require.NotContains(t, string(fleet.files["machines/n1.yaml"]), "installer")
	require.Contains(t, string(fleet.files["machines/n2.yaml"]), "/metal-installer/"+schema.EmptySchematic)
}

func TestBuild_DeclaresWhatIsInstalled(t *testing.T) {
	c, source := newCluster(t, "v1.13", "v1.13.2")
	c[w1].TalosVersion, c[w2].Installation.Schematic = "v1.13.6", strings.Repeat("ab", 32)
	require.NoError(t, source.discover(t.Context(), c, cp, nil, false))
	fleet := mustBuild(t, source)
	require.Empty(t, patchNames(fleet))
	require.Contains(t, string(fleet.files["machines/n1.yaml"]), "talosVersion: v1.13.6")
	require.Contains(t, string(fleet.files["machines/n2.yaml"]), c[w2].Installation.Schematic)
	require.Len(t, fleet.Notes, 3)
	require.Contains(t, fleet.Notes[2], "machines/n1.yaml sets talosVersion v1.13.6, so the machine does not follow")
}

func TestBuild_RoundsControlPlanesUp(t *testing.T) {
	c, source := newCluster(t, "v1.13", "v1.13.6")
	c[w1].Active = c[cp].Active
	require.NoError(t, source.discover(t.Context(), c, cp, nil, false))
	require.Contains(t, string(mustBuild(t, source).files["cluster.yaml"]), "count: 3")
}

func TestDiscover(t *testing.T) {
	c, _ := newCluster(t, "v1.13", "v1.13.6")
	const vip, balancer = "10.0.0.10", "lb.example.com"
	c.patch(t, "{apiVersion: v1alpha1, kind: Layer2VIPConfig, link: eth0, name: "+vip+"}", cp)
	c[vip], c[balancer], c[cp].Discovery[0].Addresses = c[cp], c[cp], []string{vip, cp}
	var all, some, broken Source
	require.NoError(t, all.discover(t.Context(), c, vip, []string{balancer, vip}, false))
	require.Len(t, all.Nodes, 3)
	require.Equal(t, cp, all.Nodes[0].Endpoint)

	delete(c, w2)
	require.ErrorContains(t, broken.discover(t.Context(), c, cp, nil, false), w2+": cannot read the node")
	require.NoError(t, some.discover(t.Context(), c, cp, []string{cp, w1}, true))
	require.Equal(t, []string{"the member n2 (192.0.2.1, 10.0.0.3) was not imported"}, some.Notes)
}

func TestIdentify(t *testing.T) {
	c, source := newCluster(t, "v1.13", "v1.13.6")
	for _, address := range []string{cp, w1, w2} {
		stale, err := render.SetImage(c[address].Active, render.Kubelet, "ghcr.io/siderolabs/kubelet:v1.36.0")
		require.NoError(t, err)
		source.Nodes = append(source.Nodes, &Node{Hostname: c[address].Hostname, Endpoint: address, Config: stale.Config})
	}
	c.patch(t, "machine: {sysctls: {a: b}}", w1)
	c[w2].Mode = talos.ModeMaintenance
	require.NoError(t, source.Identify(t.Context(), c))
	fleet := mustBuild(t, source)
	require.Equal(t, 2, fleet.Approved)
	require.Contains(t, string(fleet.files["cluster.yaml"]), "kubernetesVersion: v1.35.2")
	require.Regexp(t, "(?s)uuid: .*approved: false", string(fleet.files["machines/n2.yaml"]))
	require.Contains(t, strings.Join(fleet.Notes, "\n"), "n1 differs in machine.sysctls.a")

	c[w1] = c[cp]
	require.ErrorContains(t, source.Identify(t.Context(), c), "is not a worker")
}
