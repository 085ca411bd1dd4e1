//go:build !unit

package talos_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/health"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/talossim"
)

func TestTalos115_EtcdFollowsItsConfig(t *testing.T) {
	r := startRig(t, talossim.Options{First: "127.0.41.221", ControlPlanes: 1, TimeScale: 100, TalosVersion: "v1.15.0"})
	spec, node := &r.cluster.Spec, r.farm.Nodes()[0]
	spec.TalosVersion, spec.Contract, spec.KubernetesVersion = "v1.15.0", "v1.15", "v1.36.2"
	withFlag := func(name, value string) *render.Rendered {
		return r.render(node, map[string]any{"apiVersion": "v1alpha1", "kind": "EtcdMemberConfig", "extraArgs": map[string]any{name: value}})
	}
	send := func(config *render.Rendered, mode talos.ApplyMode) {
		require.NoError(t, r.session(node).ApplyConfig(r.soon(), talos.ApplyRequest{Config: config.Bytes, Mode: mode, TryFor: 2 * time.Second}))
	}
	healthy := func(what string, also func(talos.Observation) bool) talos.Observation {
		return r.seen(node, what, func(o talos.Observation) bool { return o.Problem == "" && len(health.Check(o)) == 0 && also(o) })
	}
	restartedSince := func(before talos.Observation) func(talos.Observation) bool {
		return func(o talos.Observation) bool {
			was, _ := talos.ServiceNamed(before.Services, "etcd")
			is, _ := talos.ServiceNamed(o.Services, "etcd")
			return is.Started.After(was.Started) && o.BootID == before.BootID
		}
	}

	r.configure(node, r.render(node))
	r.seen(node, "waits for a bootstrap", func(o talos.Observation) bool { return o.Stage == "running" && o.Etcd.Service == "Preparing" })
	require.NoError(t, r.session(node).Bootstrap(r.soon()))
	first := healthy("is healthy", restartedSince(talos.Observation{BootID: r.client.Observe(t.Context(), r.target(node)).BootID}))

	quota := withFlag("quota-backend-bytes", "4294967296")
	send(quota, talos.ApplyNoReboot)
	second := healthy("has restarted etcd", restartedSince(first))

	send(withFlag("no-such-flag", "1"), talos.ApplyTry)
	r.seen(node, "crash-loops", func(o talos.Observation) bool { return o.Etcd.CrashLooping() })
	third := healthy("has reverted the try", restartedSince(second))

	send(withFlag("name", "other"), talos.ApplyNoReboot)
	reserved := r.client.Observe(t.Context(), r.target(node))
	require.Contains(t, health.Check(reserved).String(), "Talos has not applied the settings of etcd")

	next, err := r.bundle.GenerateNext(secretbundle.AuthorityEtcd, time.Now())
	require.NoError(t, err)
	both, err := r.bundle.WithNext(next)
	require.NoError(t, err)
	accepting, err := render.SetCAs(quota.Config, both.At(secretbundle.CAAccept))
	require.NoError(t, err)
	send(accepting, talos.ApplyNoReboot)
	healthy("has restarted etcd and the API server", func(o talos.Observation) bool {
		return restartedSince(third)(o) && o.StaticPods[0].Started.After(third.StaticPods[0].Started)
	})
}
