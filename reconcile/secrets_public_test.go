package reconcile

import (
	"log/slog"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/reconcile/report/redact"
	"ichor.maesh.dev/reconcile/revisions"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/statetest"
)

func TestWorker_HidesByOrigin(t *testing.T) {
	key, bundle, scrubber := fleettest.NewKey(), fleettest.Bundle(), scrub.New()
	w := newWorker(New(Config{Log: slog.New(slog.DiscardHandler), Scrubber: scrubber,
		Identities: func() (*sealed.Identities, error) { return key.Identities, nil },
		OpenState:  func(string, *secretbundle.Bundle) (gate.StateStore, error) { return nil, nil },
	}), "prod")
	key.Identities.Remember([]byte("machine: {certSANs: [192.0.2.1, 192.0.2.2, kube-system, vpn.example, private.example]}"))
	cluster := fleettest.Cluster("prod", fleettest.ID(bundle), "10.0.0.1", 1) + "  patches: {all: [{file: plain.yaml}]}\n"
	commit := func(plain string) {
		fleet, problems := schema.Load(fstest.MapFS{
			"cluster.yaml": {Data: []byte(cluster)}, "secrets.age": {Data: []byte(key.EncryptBundle(bundle))},
			"cp-1.yaml": {Data: []byte(benchMachine("prod", "cp-1", "192.0.2.1", 1))}, "plain.yaml": {Data: []byte(plain)},
		}, []string{"."})
		require.Empty(t, problems)
		require.NoError(t, w.secrets.open(revisions.NewContents(&gitsource.Revision{}, fleet, nil)))
	}
	token := bundle.SealingMaterial().ClusterSecret
	stored := func(host string) string {
		message := diag.New("kube-system/coredns cannot reach vpn.example or private.example").With(remedy.Run("talosctl -n %s rollback", host))
		state := &clusterstate.State{}
		statetest.SetMessage(&state.Ready, message)
		redact.Messages(state, scrubber)
		return statetest.Message(state.Ready)
	}

	commit("machine: {certSANs: [vpn.example, " + token + "]}")
	require.Regexp(t, `^kube-system/coredns cannot reach vpn.example or \(hidden\);.*talosctl -n 192.0.2.1 rollback`, stored("192.0.2.1"))
	require.Equal(t, scrub.Hidden, scrubber.String(token))

	commit("machine: {}")
	require.Contains(t, stored("192.0.2.1"), "cannot reach (hidden) or (hidden)", "only an encrypted patch has it now")

	require.NotContains(t, stored("192.0.2.2"), "192.0.2.2")
	w.secrets.publishMachines(&clusterstate.State{Machines: map[string]*clusterstate.MachineState{"cp-2": {Address: "192.0.2.2:50000"}}})
	require.Contains(t, stored("192.0.2.2"), "talosctl -n 192.0.2.2 rollback", "the machine has left Git")
}
