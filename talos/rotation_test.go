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
)

func rotating(t *testing.T, a Authority) (both, next *Bundle) {
	t.Helper()
	next, err := testBundle().GenerateNext(a, time.Now())
	require.NoError(t, err)
	both, err = testBundle().WithNext(next)
	require.NoError(t, err)
	return both, next
}

func TestWithNext_AllowsOnlyOneNewCA(t *testing.T) {
	_, next := rotating(t, AuthorityTalos)
	twice, err := next.GenerateNext(AuthorityKubernetes, time.Now())
	require.NoError(t, err)
	other, err := GenerateBundle("v1.6")
	require.NoError(t, err)
	changed := func(change func(*Bundle)) *Bundle {
		text, err := next.Marshal()
		require.NoError(t, err)
		copied, err := LoadBundle(text)
		require.NoError(t, err)
		change(copied)
		return copied
	}
	_, err = testBundle().WithNext(changed(func(*Bundle) {}))
	require.NoError(t, err)
	for want, bundle := range map[string]*Bundle{
		"no new CA":                 testBundle(),
		"different cluster ID":      other,
		"these CAs: kubernetes, os": twice,
		"these CAs: etcd, os":       changed(func(b *Bundle) { b.secrets.Certs.Etcd = other.secrets.Certs.Etcd }),
		"a token or key":            changed(func(b *Bundle) { b.secrets.TrustdInfo = other.secrets.TrustdInfo }),
		"besides the Talos CA":      changed(func(b *Bundle) { b.secrets.Certs.K8sServiceAccount = other.secrets.Certs.K8sServiceAccount }),
		"has the old key":           changed(func(b *Bundle) { b.secrets.Certs.OS.Key = testBundle().Secrets().Certs.OS.Key }),
	} {
		_, err := testBundle().WithNext(bundle)
		require.ErrorContains(t, err, want)
	}
}

// If an edited and a rendered config differed, a rotation would be followed by a rollout.
func TestSetCAs_MatchesRender(t *testing.T) {
	for _, a := range []Authority{AuthorityTalos, AuthorityKubernetes} {
		both, next := rotating(t, a)
		require.Subset(t, both.Scalars(), append(testBundle().Scalars(), next.Scalars()...))
		for _, contract := range []string{"v1.11", "v1.13", "v1.14"} {
			for _, role := range []schema.Role{schema.RoleControlPlane, schema.RoleWorker} {
				t.Run(fmt.Sprint(a, "/", contract, "/", role), func(t *testing.T) {
					cluster, m := testCluster(), testMachine("m")
					cluster.Spec.Contract, cluster.Spec.TalosVersion, m.Spec.Role = contract, "v1.14.1", role
					render := func(b *Bundle) *Rendered {
						rendered, err := Render(cluster, m, b, RenderOptions{})
						require.NoError(t, err)
						return rendered
					}
					active := render(testBundle())
					for stage := CAOld; stage <= CADrop; stage++ {
						edited, err := SetCAs(active.Config, both.At(stage))
						require.NoError(t, err)
						require.Equal(t, render(both.At(stage)).Digest, edited.Digest, stage)
						at, known := both.Rotation().StageOf(edited.Config)
						require.True(t, known)
						require.Equal(t, stage, at)
						if role == schema.RoleWorker {
							require.NotContains(t, string(edited.Bytes), base64.StdEncoding.EncodeToString(both.At(CADrop).TrustedCAs()[0].Key))
							require.NotContains(t, string(edited.Bytes), "PRIVATE KEY")
						}
						if a == AuthorityKubernetes && stage == CAAccept {
							requireSameAs(t, edited, active.Config, rotatepatcher.K8sAddAcceptedCA(both.At(CADrop).TrustedCAs()[0].Crt))
						}
						active = edited
					}
					require.Equal(t, render(next).Digest, active.Digest)
				})
			}
		}
	}
}

// requireSameAs compares a config with what talosctl rotate-ca would send.
func requireSameAs(t *testing.T, got *Rendered, before config.Provider, patch rotatepatcher.PatcherFunc) {
	t.Helper()
	patched, err := patch(before)
	require.NoError(t, err)
	want, err := Digest(patched)
	require.NoError(t, err)
	require.Equal(t, want, got.Digest)
}
