package secretbundle

import (
	"bytes"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/client"
	clientconfig "github.com/siderolabs/talos/pkg/machinery/client/config"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
)

// testBundle is read from a file, so that the golden configs stay as they are.
var testBundle = sync.OnceValue(func() *Bundle {
	text, err := os.ReadFile("../testdata/bundle.yaml")
	if err != nil {
		panic(err)
	}
	bundle, err := Load(text)
	if err != nil {
		panic(err)
	}
	return bundle
})

func TestABundleSurvivesItsText(t *testing.T) {
	bundle := testBundle()
	text, err := bundle.Marshal()
	require.NoError(t, err)
	again, err := Load(text)
	require.NoError(t, err)
	require.Equal(t, bundle.Fingerprint(), again.Fingerprint())
	require.Equal(t, bundle.CAs(), again.CAs())
	require.Equal(t, bundle.ClusterID(), again.ClusterID())
	require.Equal(t, bundle.Scalars(), again.Scalars())
	second, err := again.Marshal()
	require.NoError(t, err)
	require.Equal(t, string(text), string(second))
	require.ElementsMatch(t, []string{"os", "kubernetes", "etcd", "aggregator"}, keys(bundle.CAs()))
	require.Len(t, schema.ClusterID(bundle.ClusterID()), 16)
}

func keys[V any](m map[string]V) []string {
	var all []string
	for key := range m {
		all = append(all, key)
	}
	return all
}

// requireNoSecret fails when a secret of the test's bundle is in the text.
func requireNoSecret(t *testing.T, text string) {
	t.Helper()
	for _, secret := range testBundle().Scalars() {
		if strings.Contains(text, secret) {
			t.Fatal("the text holds a secret of the bundle")
		}
	}
}

func TestADamagedBundleIsRefusedByFieldAndWithoutItsText(t *testing.T) {
	text, err := testBundle().Marshal()
	require.NoError(t, err)
	inside := testBundle().Secrets()
	key := base64.StdEncoding.EncodeToString(inside.Certs.Etcd.Key)
	otherKey := base64.StdEncoding.EncodeToString(inside.Certs.K8s.Key)
	for name, test := range map[string]struct{ from, to, want string }{
		"no cluster secret":        {inside.Cluster.Secret, `""`, "cluster.id and cluster.secret"},
		"no token":                 {inside.TrustdInfo.Token, `""`, "trustdinfo.token"},
		"no encryption secret":     {inside.Secrets.SecretboxEncryptionSecret, `""`, "exactly one of"},
		"a key that is not one":    {key, "AAAA", "certs.etcd is not a valid certificate and key pair"},
		"the key of another one":   {key, otherKey, "certs.etcd"},
		"a misspelt field":         {"trustdinfo:", "trustinfo:", "talosctl gen secrets"},
		"a value of another shape": {"cluster:", "cluster: [" + inside.Cluster.Secret + "]\nx:", "talosctl gen secrets"},
		"two documents":            {"cluster:", "---\ncluster:", ""},
	} {
		t.Run(name, func(t *testing.T) {
			broken := strings.Replace(string(text), test.from, test.to, 1)
			if name == "two documents" {
				broken = string(text) + "---\nx: y\n"
				test.want = "must be a single YAML document"
			}
			require.NotEqual(t, string(text), broken)
			_, err := Load([]byte(broken))
			require.ErrorContains(t, err, test.want)
			requireNoSecret(t, err.Error())
		})
	}
	_, err = Load(bytes.Repeat([]byte("#"), maxBundle+1))
	require.ErrorContains(t, err, "is larger than")
}

func TestABundlePrintsNothing(t *testing.T) {
	for _, format := range []string{"%v", "%+v", "%#v", "%s"} {
		requireNoSecret(t, fmt.Sprintf(format, testBundle()))
	}
}

func TestTheFingerprintTellsClustersApartAndLeavesRotationsAlone(t *testing.T) {
	other, err := Generate("v1.13")
	require.NoError(t, err)
	require.NotEqual(t, testBundle().Fingerprint(), other.Fingerprint())

	text, err := testBundle().Marshal()
	require.NoError(t, err)
	rotated, err := Load(text)
	require.NoError(t, err)
	rotated.secrets.Certs.OS = other.secrets.Certs.OS
	require.Equal(t, testBundle().Fingerprint(), rotated.Fingerprint())
	require.NotEqual(t, testBundle().CAs()["os"], rotated.CAs()["os"])
	requireNoSecret(t, testBundle().Fingerprint())
}

func TestOldContractsSealWithTheOtherEncryptionSecret(t *testing.T) {
	old, err := Generate("v1.2")
	require.NoError(t, err)
	require.Equal(t, old.secrets.Secrets.AESCBCEncryptionSecret, old.SealingMaterial().EncryptionSecret)
	require.NotEmpty(t, old.SealingMaterial().EncryptionSecret)
	material := testBundle().SealingMaterial()
	require.Equal(t, testBundle().Secrets().Secrets.SecretboxEncryptionSecret, material.EncryptionSecret)
	require.Equal(t, testBundle().Secrets().Cluster.Secret, material.ClusterSecret)
	_, err = Generate("v1.99")
	require.ErrorContains(t, err, "the newest supported contract is v1.15")
	_, err = Generate("latest")
	require.ErrorContains(t, err, "not a Talos version")
}

func TestAMintedCertificateIsShortLivedAndForClientsOnly(t *testing.T) {
	now := time.Now()
	certificate, err := testBundle().Mint(RoleReader, 10*time.Minute, now)
	require.NoError(t, err)
	leaf := certificate.Leaf
	require.Equal(t, []string{"os:reader"}, leaf.Subject.Organization)
	require.Equal(t, []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}, leaf.ExtKeyUsage)
	require.Equal(t, x509.KeyUsageDigitalSignature, leaf.KeyUsage)
	require.False(t, leaf.IsCA)
	require.WithinDuration(t, now.Add(-5*time.Minute), leaf.NotBefore, time.Second)
	require.WithinDuration(t, now.Add(10*time.Minute), leaf.NotAfter, time.Second)
	require.IsType(t, ed25519.PrivateKey{}, certificate.PrivateKey)
	roots := testBundle().Pool(AuthorityTalos)
	_, err = leaf.Verify(x509.VerifyOptions{Roots: roots, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
	require.NoError(t, err)

	_, err = testBundle().Mint("os:everything", time.Minute, now)
	require.ErrorContains(t, err, "os:everything")
	_, err = testBundle().Mint(RoleReader, 0, now)
	require.ErrorContains(t, err, "lifetime must be positive and at most")
	_, err = testBundle().Mint(RoleReader, 25*time.Hour, now)
	require.ErrorContains(t, err, "lifetime must be positive and at most")
	_, err = testBundle().Mint(RoleReader, time.Minute, now.AddDate(11, 0, 0))
	require.ErrorContains(t, err, "CA expired")
}

func TestATalosconfigOpensWithTalosOwnReader(t *testing.T) {
	text, err := testBundle().Talosconfig(TalosconfigOptions{
		Cluster: "prod", Endpoints: []string{"10.0.0.11", "10.0.0.12:50001"}, Nodes: []string{"fd00::1"},
		Role: RoleOperator, Life: time.Hour, Now: time.Now(),
	})
	require.NoError(t, err)
	parsed, err := clientconfig.FromBytes(text)
	require.NoError(t, err)
	require.Equal(t, "prod", parsed.Context)
	one := parsed.Contexts["prod"]
	require.Equal(t, []string{"10.0.0.11", "10.0.0.12:50001"}, one.Endpoints)
	require.Equal(t, []string{"fd00::1"}, one.Nodes)
	certificate, err := client.CertificateFromConfigContext(one)
	require.NoError(t, err)
	require.Equal(t, []string{"os:operator"}, certificate.Leaf.Subject.Organization)
	for _, secret := range testBundle().Scalars() {
		require.NotContains(t, string(text), secret, "a talosconfig holds its own key and none of the bundle's")
	}
}
