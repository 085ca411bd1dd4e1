package reconcile

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"ichor.maesh.dev/internal/testing/fleettest"
	"ichor.maesh.dev/talos"
)

// unreachableInMaintenance is a farm of which one machine answers looks and refuses every connection of the gate.
type unreachableInMaintenance struct {
	Nodes
	name string
}

func (n unreachableInMaintenance) DialMaintenance(ctx context.Context, target talos.Target, fingerprint string) (Session, error) {
	if target.Name == n.name {
		return nil, errors.New("its certificate is another at each connection")
	}
	return n.Nodes.DialMaintenance(ctx, target, fingerprint)
}

func TestAMachineThatCannotBeGivenItsConfigKeepsNobodyElseWaiting(t *testing.T) {
	onModel(t, 1, 2, func(t *testing.T, l *lab) {
		config := l.config("agent-1")
		open := config.OpenNodes
		config.OpenNodes = func(bundle *talos.Bundle) Nodes { return unreachableInMaintenance{open(bundle), "w-1"} }
		report := l.run(config, func(r Report) bool {
			state := r.Clusters
			if len(state) == 0 || state[0].State == nil {
				return false
			}
			machines := state[0].State.Machines
			return machines["cp-1"] != nil && machines["cp-1"].Ready.Status && machines["w-2"].Ready.Status && machines["w-1"].Ready.Reason == "NotConfigured"
		})
		machines := report.Clusters[0].State.Machines
		require.True(t, machines["cp-1"].Ready.Status, "%v", machines["cp-1"].Ready)
		require.True(t, machines["w-2"].Ready.Status, "%v", machines["w-2"].Ready)
		require.Equal(t, "NotConfigured", machines["w-1"].Ready.Reason)
		require.Contains(t, machines["w-1"].Ready.Message, "another at each connection")
	})
}

func TestABundleWithOtherAuthoritiesIsRefused(t *testing.T) {
	onModel(t, 1, 0, func(t *testing.T, l *lab) {
		report := l.run(l.config("agent-1"), allReady)
		require.True(t, allReady(report), "%+v", report.Problems())
		other := fleettest.Bundle()
		require.NotEqual(t, other.CAs(), l.fleet.bundle.CAs())
		l.fleet.write("clusters/prod/secrets.age", l.fleet.key.Encrypt(string(withAuthoritiesOf(t, l.fleet.bundle, other))))
		l.source.Push(l.fleet.files)
		// A new agent has only seen the refused commit, and must find the bundle of the applied one.
		report = l.run(l.config("agent-2"), func(r Report) bool {
			return len(r.Clusters) > 0 && r.Clusters[0].State != nil && r.Clusters[0].State.Revision.Refused != nil
		})
		state := report.Clusters[0].State
		require.Contains(t, state.Revision.Refused.Findings[0], "the secrets bundle has different CAs than the machines")
		require.Equal(t, l.fleet.bundle.CAs(), state.Cluster.CAs)
		require.True(t, state.Machines["cp-1"].Ready.Status, "the machine is still managed")
	})
}

// withAuthoritiesOf gives a bundle's text with the certificate authorities of another.
func withAuthoritiesOf(t *testing.T, bundle, other *talos.Bundle) []byte {
	t.Helper()
	var parts [2]map[string]any
	for n, b := range []*talos.Bundle{bundle, other} {
		text, err := b.Marshal()
		require.NoError(t, err)
		require.NoError(t, yaml.Unmarshal(text, &parts[n]))
	}
	require.Contains(t, parts[1], "certs")
	parts[0]["certs"] = parts[1]["certs"]
	text, err := yaml.Marshal(parts[0])
	require.NoError(t, err)
	return text
}
