package importer

import (
	"slices"
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/encoder"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/cmd/ichor/internal/author/configdiff"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/render"
)

// rewrite edits the text of a node's config, as a hand-written template would differ.
func (c fakeCluster) rewrite(t *testing.T, address, old, replacement string) []byte {
	text, err := c[address].Active.EncodeString(encoder.WithComments(encoder.CommentsDisabled))
	require.NoError(t, err)
	require.Contains(t, text, old)
	edited := []byte(strings.Replace(text, old, replacement, 1))
	c[address].Active, err = configloader.NewFromBytes(edited)
	require.NoError(t, err)
	return edited
}

func TestBuild_InstallWithoutWipe(t *testing.T) {
	c, source := newCluster(t, "v1.13", "v1.13.6")
	c.rewrite(t, cp, "        wipe: false\n", "")
	require.NoError(t, source.discover(t.Context(), c, cp, nil, false))
	require.Contains(t, string(mustBuild(t, source).files["patches/controlplane/remove-defaults.yaml"]), "wipe:")
}

func TestBuild_KeepsIdentityProvider(t *testing.T) {
	const end, identity = "          resources:\n            - secrets\n", "            - identity: {}\n"
	c, source := newCluster(t, "v1.14", "v1.14.1")
	_, err := render.ImportBundle(c.rewrite(t, cp, end, identity+end))
	require.NoError(t, err)
	require.NoError(t, source.discover(t.Context(), c, cp, nil, false))
	fleet := mustBuild(t, source)
	require.Empty(t, patchNames(fleet))
	require.Contains(t, string(fleet.files["cluster.yaml"]), "readUnencrypted: true")

	// In the first place, the provider turns encryption off.
	c.rewrite(t, cp, identity, "")
	_, err = render.ImportBundle(c.rewrite(t, cp, "            - secretbox:", identity+"            - secretbox:"))
	require.Error(t, err)
}

func TestBuild_ConvertsKeys(t *testing.T) {
	for from, to := range map[string]string{"v1.14": "v1.13", "v1.13": "v1.14"} {
		c, source := newCluster(t, from, "v1.14.1")
		// Take all keys from a config of the other contract.
		for address, role := range map[string]schema.Role{cp: schema.RoleControlPlane, w1: schema.RoleWorker} {
			other, err := render.Render(&schema.TalosCluster{Metadata: schema.ObjectMeta{Name: "lab"}, Spec: schema.ClusterSpec{Endpoint: "https://10.0.0.10:6443",
				TalosVersion: "v1.14.1", KubernetesVersion: "v1.35.2", Contract: to}},
				&schema.TalosMachine{Spec: schema.MachineSpec{Role: role, Endpoint: address}}, source.Bundle, render.Options{Platform: "cloud"})
			require.NoError(t, err)
			changes, err := configdiff.Between(c[address].Active, other.Config)
			require.NoError(t, err)
			fields := slices.Concat(keyForms...)
			if from == "v1.14" { // Talos accepts cluster.serviceAccount only beside the older endpoint.
				fields = append(fields, "KubeClusterConfig", "cluster.controlPlane", "cluster.clusterName")
			}
			c[address].Active, err = applyWithin(c[address].Active, changes, fields)
			require.NoError(t, err)
		}
		require.NoError(t, source.discover(t.Context(), c, cp, nil, false))
		fleet := mustBuild(t, source)
		require.NotContains(t, strings.Join(patchNames(fleet), " "), ".age", from)
		require.Regexp(t, "(?i)aggregatorCA.*serviceAccount.*need 'ichor cluster adopt'", strings.Join(fleet.Notes, "\n"))
		require.Equal(t, from == "v1.14", strings.Contains(string(fleet.files["cluster.yaml"]), "readUnencrypted: true"))
		if to == "v1.14" {
			c.patch(t, "{apiVersion: v1alpha1, kind: KubeServiceAccountConfig, issuer: {issuerURL: 'https://id.example.com'}}", cp)
			source.Nodes[0].Config = c[cp].Active
			_, err := Build(t.Context(), source, Options{})
			require.ErrorContains(t, err, "would change KubeServiceAccountConfig")
		}
	}
}
