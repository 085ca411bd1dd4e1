package harness

import (
	"crypto/tls"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/talos/secretbundle"
)

// Standalone starts an etcd and an API server at a loopback address, and returns an admin client.
func Standalone(t testing.TB, address string) *kube.Client {
	t.Helper()
	Servers(t)
	bundle, err := secretbundle.Generate("v1.13")
	require.NoError(t, err)
	text, err := bundle.Marshal()
	require.NoError(t, err)
	secrets := ReadSecrets(t, text)
	server := StartAPIServer(t, secrets, address, StartEtcd(t, secrets, address))
	client, err := kube.New(kube.Options{
		Servers: []string{server.Address()}, CA: secrets.CA(), Timeout: time.Minute,
		Certificate: func() (tls.Certificate, error) {
			return tls.X509KeyPair(secrets.Issue(t, "test", []string{secretbundle.GroupMasters}))
		},
	})
	require.NoError(t, err)
	return client
}
