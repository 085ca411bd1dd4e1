package disaster

import (
	"net/netip"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/snapshots"
	"ichor.maesh.dev/internal/yaml/yamllimit"
	"ichor.maesh.dev/reconcile/compare"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/fleettest"
)

func TestFirstConfig_DHCPAddressAndBootImage(t *testing.T) {
	const uuid = "4c4c4544-0039-3510-8052-b4c04f4e3732"
	bundle := fleettest.Bundle()
	fleet, problems := schema.Decode("fleet.yaml", []byte(fleettest.Cluster("prod", fleettest.ID(bundle), "10.0.0.1", 1)+"---\n"+
		fleettest.Machine("prod", "cp-1", "10.0.0.1", uuid, fleettest.Approved(0))+"  maintenanceEndpoint: 10.0.9.1\n"))
	require.Empty(t, problems)
	var notices []string
	r := &Recovery{declared: map[string]*schema.TalosMachine{"cp-1": fleet.Machines[0]}, source: &snapshots.Source{}}
	r.source.Notice = func(line string) { notices = append(notices, line) }
	c := model.NewScripted("prod", time.Now)
	m := c.Add("cp-1", schema.RoleControlPlane, "10.0.9.1", uuid)
	nodes := talos.WithFallbacks(model.Nodes[recovery.Session]{Client: model.Client{Cluster: c}}, r.fallbacks())
	config := r.firstConfigs(fleet.Clusters[0], compare.New(fleet, fleet.Clusters[0], bundle, nil, "mark"))
	observe := func() recovery.Seen {
		return recovery.LookAt(t.Context(), nodes, []recovery.Machine{{Name: "cp-1", Endpoint: "10.0.0.1"}}, config)["cp-1"]
	}

	r.Trusted = []netip.Prefix{netip.MustParsePrefix("10.0.0.0/24")}
	require.Contains(t, observe().ConfigProblem, "10.0.9.1 is not in a trusted network")
	r.Trusted, m.Schematic = []netip.Prefix{netip.MustParsePrefix("10.0.9.0/24")}, strings.Repeat("ab", 32)
	require.NotEmpty(t, observe().ConfigDigest, "extensions do not stop a recovery")
	require.Len(t, notices, 1)
	_, err := nodes.DialMaintenance(t.Context(), talos.Target{Name: "cp-1", Endpoint: "10.0.0.1"}, m.Fingerprint())
	require.NoError(t, err)

	m.SecureBoot = true
	require.Contains(t, observe().ConfigProblem, "Secure Boot")
	m.UUID = "the next holder of the lease"
	require.Equal(t, talos.ModeUnknown, observe().Mode)
}

func TestComparer_RendersPatchesThatTheAgentRefuses(t *testing.T) {
	bundle := fleettest.Bundle()
	tree := fstest.MapFS{
		"fleet.yaml": {Data: []byte(fleettest.Cluster("prod", fleettest.ID(bundle), "10.0.0.1", 1) + "  patches: {all: [{file: big.patch}]}\n---\n" +
			fleettest.Machine("prod", "cp-1", "10.0.0.1", "4c4c4544-0039-3510-8052-b4c04f4e3732", fleettest.Approved(0)))},
		"big.patch": {Data: []byte("machine: {kubelet: {extraConfig: {list: [" + strings.Repeat("a,", yamllimit.MaxPatchValues) + "]}}}")},
	}
	fleet, problems := schema.Load(tree, []string{"."})
	require.Empty(t, problems)
	_, err := compare.New(fleet, fleet.Clusters[0], bundle, nil, "").Render(fleet.Machines[0], nil, false)
	require.ErrorContains(t, err, "the YAML expands to more than")

	r := &Recovery{source: &snapshots.Source{}}
	r.source.Fleet, r.source.Bundle = fleet, bundle
	rendered, err := r.comparer(fleet.Clusters[0]).Render(fleet.Machines[0], nil, false)
	require.NoError(t, err)
	require.Equal(t, yamllimit.MaxPatchValues, strings.Count(string(rendered.Bytes), "- a\n"))
}

func TestPatchesEncryption(t *testing.T) {
	bundle := fleettest.Bundle()
	for patch, want := range map[string]bool{
		"{machine: {sysctls: {vm.swappiness: '1'}}}":                                   false,
		"{cluster: {apiServer: {extraArgs: {encryption-provider-config: /kms.yaml}}}}": true,
		"{cluster: {secretboxEncryptionSecret: " + strings.Repeat("A", 43) + "=}}":     true,
	} {
		fleet, problems := schema.Decode("fleet.yaml", []byte(fleettest.Cluster("prod", fleettest.ID(bundle), "10.0.0.1", 1)+
			"  patches: {controlPlane: [{inline: "+patch+"}]}\n---\n"+
			fleettest.Machine("prod", "cp-1", "10.0.0.1", "4c4c4544-0039-3510-8052-b4c04f4e3732", fleettest.Approved(0))))
		require.Empty(t, problems)
		require.Equal(t, want, patchesEncryption(compare.New(fleet, fleet.Clusters[0], bundle, nil, "mark"), fleet.Machines[0], bundle), patch)
	}
}
