package secretbundle

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"net"
	"testing"
	"time"

	siderox509 "github.com/siderolabs/crypto/x509"
	clientconfig "github.com/siderolabs/talos/pkg/machinery/client/config"
	"github.com/stretchr/testify/require"
)

var keyTypes = map[string]siderox509.Option{
	"Ed25519":   siderox509.SignatureAlgorithm(x509.PureEd25519),
	"P-256":     siderox509.ECDSACurve(elliptic.P256()),
	"P-384":     siderox509.ECDSACurve(elliptic.P384()),
	"ML-DSA-65": siderox509.SignatureAlgorithm(x509.MLDSA65),
}

// withKeyType returns a bundle with a CA of another key type, as it is read from a file.
func withKeyType(t *testing.T, a Authority, keyType siderox509.Option) (*Bundle, *siderox509.CertificateAuthority) {
	t.Helper()
	ca, err := siderox509.NewSelfSignedCertificateAuthority(keyType, siderox509.Organization("test"),
		siderox509.NotBefore(time.Now().Add(-time.Hour)), siderox509.NotAfter(time.Now().Add(time.Hour)))
	require.NoError(t, err)
	text, err := testBundle().withCA(a, siderox509.NewCertificateAndKeyFromCertificateAuthority(ca)).Marshal()
	require.NoError(t, err)
	bundle, err := Load(text)
	require.NoError(t, err)
	return bundle, ca
}

func keyTypeOf(certificate *x509.Certificate) string {
	if key, is := certificate.PublicKey.(*ecdsa.PublicKey); is {
		return key.Params().Name
	}
	return fmt.Sprint(certificate.PublicKeyAlgorithm, len(certificate.RawSubjectPublicKeyInfo))
}

func TestGenerateNext_KeepsTheKeyType(t *testing.T) {
	for name, keyType := range keyTypes {
		for _, a := range rotatable {
			t.Run(name+"/"+string(a), func(t *testing.T) {
				bundle, ca := withKeyType(t, a, keyType)
				next, err := bundle.GenerateNext(a, time.Now())
				require.NoError(t, err)
				text, err := next.Marshal()
				require.NoError(t, err)
				next, err = Load(text)
				require.NoError(t, err)
				require.Equal(t, keyTypeOf(ca.Crt), keyTypeOf(next.CACertificates()[a.Key()]))
				both, err := bundle.WithNext(next)
				require.NoError(t, err)
				require.Equal(t, a, both.Rotation().Authority)
			})
		}
	}
}

// requireAccepted connects to a server that trusts only the CA.
func requireAccepted(t *testing.T, ca *siderox509.CertificateAuthority, roots *x509.CertPool, client tls.Certificate) {
	t.Helper()
	serving, err := siderox509.NewKeyPair(ca, siderox509.DNSNames([]string{"server"}), siderox509.NotAfter(time.Now().Add(time.Hour)),
		siderox509.ExtKeyUsage([]x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}))
	require.NoError(t, err)
	trusted := x509.NewCertPool()
	trusted.AddCert(ca.Crt)
	near, far := net.Pipe()
	defer near.Close()
	accepted := make(chan error, 1)
	go func() {
		defer far.Close()
		accepted <- tls.Server(far, &tls.Config{Certificates: []tls.Certificate{*serving.Certificate}, ClientCAs: trusted,
			ClientAuth: tls.RequireAndVerifyClientCert, SessionTicketsDisabled: true, MinVersion: tls.VersionTLS13}).Handshake()
	}()
	require.NoError(t, tls.Client(near, &tls.Config{Certificates: []tls.Certificate{client}, RootCAs: roots, ServerName: "server", MinVersion: tls.VersionTLS13}).Handshake())
	require.NoError(t, <-accepted)
}

func TestClientCertificates_HaveTheKeyTypeOfTheirCA(t *testing.T) {
	for name, keyType := range keyTypes {
		t.Run(name, func(t *testing.T) {
			bundle, ca := withKeyType(t, AuthorityTalos, keyType)
			text, err := bundle.Talosconfig(TalosconfigOptions{Cluster: "prod", Role: RoleReader, Life: time.Minute, Now: time.Now()})
			require.NoError(t, err)
			talosconfig, err := clientconfig.FromBytes(text)
			require.NoError(t, err)
			decode := func(text string) []byte {
				data, err := base64.StdEncoding.DecodeString(text)
				require.NoError(t, err)
				return data
			}
			client, err := tls.X509KeyPair(decode(talosconfig.Contexts["prod"].Crt), decode(talosconfig.Contexts["prod"].Key))
			require.NoError(t, err)
			require.Equal(t, keyTypeOf(ca.Crt), keyTypeOf(client.Leaf))
			requireAccepted(t, ca, bundle.Pool(AuthorityTalos), client)

			bundle, ca = withKeyType(t, AuthorityKubernetes, keyType)
			client, err = bundle.MintKubernetes("alice", nil, time.Minute, time.Now())
			require.NoError(t, err)
			_, err = x509.MarshalPKCS8PrivateKey(client.PrivateKey) // A kubeconfig has this form.
			require.NoError(t, err)
			require.Equal(t, keyTypeOf(ca.Crt), keyTypeOf(client.Leaf))
			requireAccepted(t, ca, bundle.Pool(AuthorityKubernetes), client)
		})
	}
}
