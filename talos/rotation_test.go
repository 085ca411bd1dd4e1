package talos

import (
	"encoding/base64"
	"fmt"
	"testing"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/rotatepatcher"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/canonical"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/talos/secretbundle"
)

func rotating(t *testing.T, a secretbundle.Authority) (both, next *secretbundle.Bundle) {
	t.Helper()
	next, err := testBundle().GenerateNext(a, time.Now())
	require.NoError(t, err)
	both, err = testBundle().WithNext(next)
	require.NoError(t, err)
	return both, next
}

// If an edited and a rendered config differed, a rotation would be followed by a rollout.
func TestSetCAs_MatchesRender(t *testing.T) {
	for _, a := range []secretbundle.Authority{secretbundle.AuthorityTalos, secretbundle.AuthorityKubernetes} {
		both, next := rotating(t, a)
		require.Subset(t, both.Scalars(), append(testBundle().Scalars(), next.Scalars()...))
		for _, contract := range []string{"v1.11", "v1.13", "v1.14"} {
			for _, role := range []schema.Role{schema.RoleControlPlane, schema.RoleWorker} {
				t.Run(fmt.Sprint(a, "/", contract, "/", role), func(t *testing.T) {
					cluster, m := testCluster(), testMachine("m")
					cluster.Spec.Contract, cluster.Spec.TalosVersion, m.Spec.Role = contract, "v1.14.1", role
					renderAt := func(b *secretbundle.Bundle) *render.Rendered {
						rendered, err := render.Render(cluster, m, b, render.Options{})
						require.NoError(t, err)
						return rendered
					}
					active := renderAt(testBundle())
					for stage := secretbundle.CAOld; stage <= secretbundle.CADrop; stage++ {
						edited, err := render.SetCAs(active.Config, both.At(stage))
						require.NoError(t, err)
						require.Equal(t, renderAt(both.At(stage)).Digest, edited.Digest, stage)
						at, known := both.Rotation().StageOf(edited.Config)
						require.True(t, known)
						require.Equal(t, stage, at)
						if role == schema.RoleWorker {
							require.NotContains(t, string(edited.Bytes), base64.StdEncoding.EncodeToString(both.At(secretbundle.CADrop).TrustedCAs()[0].Key))
							require.NotContains(t, string(edited.Bytes), "PRIVATE KEY")
						}
						if a == secretbundle.AuthorityKubernetes && stage == secretbundle.CAAccept {
							requireSameAs(t, edited, active.Config, rotatepatcher.K8sAddAcceptedCA(both.At(secretbundle.CADrop).TrustedCAs()[0].Crt))
						}
						active = edited
					}
					require.Equal(t, renderAt(next).Digest, active.Digest)
				})
			}
		}
	}
}

// requireSameAs compares a config with what talosctl rotate-ca would send.
func requireSameAs(t *testing.T, got *render.Rendered, before config.Provider, patch rotatepatcher.PatcherFunc) {
	t.Helper()
	patched, err := patch(before)
	require.NoError(t, err)
	want, err := canonical.Digest(patched)
	require.NoError(t, err)
	require.Equal(t, want, got.Digest)
}
