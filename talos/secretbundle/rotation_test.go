package secretbundle

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestWithNext_AllowsOnlyOneNewCA(t *testing.T) {
	_, next := rotating(t, AuthorityTalos)
	twice, err := next.GenerateNext(AuthorityKubernetes, time.Now())
	require.NoError(t, err)
	other, err := Generate("v1.6")
	require.NoError(t, err)
	changed := func(change func(*Bundle)) *Bundle {
		text, err := next.Marshal()
		require.NoError(t, err)
		copied, err := Load(text)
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
