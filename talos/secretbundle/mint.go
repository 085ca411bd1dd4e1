package secretbundle

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/mldsa"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"strconv"
	"strings"
	"time"

	siderox509 "github.com/siderolabs/crypto/x509"
	clientconfig "github.com/siderolabs/talos/pkg/machinery/client/config"

	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/schema"
)

// maxCertificateLife bounds what is minted: a certificate can't be taken back.
const maxCertificateLife = 24 * time.Hour

// Mint issues a Talos API client certificate for role. It is valid from five minutes before now, to
// allow for clock skew, until now plus life, which is limited to 24 hours. Its only extended key
// usage is clientAuth, because Talos rejects any other set.
func (b *Bundle) Mint(role Role, life time.Duration, now time.Time) (tls.Certificate, error) {
	leaf, key, err := b.mint(role, life, now)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.Certificate{Certificate: [][]byte{leaf.Raw}, PrivateKey: key, Leaf: leaf}, nil
}

func (b *Bundle) mint(role Role, life time.Duration, now time.Time) (*x509.Certificate, any, error) {
	switch role {
	case RoleReader, RoleEtcdBackup, RoleOperator, RoleAdmin:
	default:
		return nil, nil, fmt.Errorf("unknown role %q; use os:reader, os:etcd:backup, os:operator or os:admin", role)
	}
	return issue(b.secrets.Certs.OS, "Talos API", pkix.Name{Organization: []string{string(role)}}, life, now)
}

// MintKubernetes issues a Kubernetes client certificate for a user and groups, with the same
// validity as [Bundle.Mint]. It rejects reserved "system:" names other than [GroupMasters].
func (b *Bundle) MintKubernetes(user string, groups []string, life time.Duration, now time.Time) (tls.Certificate, error) {
	switch {
	case user == "":
		return tls.Certificate{}, errors.New("a Kubernetes client certificate requires a user name")
	case strings.HasPrefix(user, "system:"):
		return tls.Certificate{}, fmt.Errorf("the user %q is reserved for Kubernetes components (system:); use a "+
			"person's name", printable.Text(user))
	}
	for _, name := range append([]string{user}, groups...) {
		if printable.Text(name) != name || strings.TrimSpace(name) != name || name == "" || len(name) > maxName {
			return tls.Certificate{}, fmt.Errorf("%q is not a valid name for a certificate; use 1 to %d printable "+
				"characters without leading or trailing spaces", printable.Text(name), maxName)
		}
	}
	for _, group := range groups {
		if strings.HasPrefix(group, "system:") && group != GroupMasters {
			return tls.Certificate{}, fmt.Errorf("the group %q is reserved for Kubernetes (system:); the only system "+
				"group allowed is %s", printable.Text(group), GroupMasters)
		}
	}
	leaf, key, err := issue(b.secrets.Certs.K8s, "Kubernetes", pkix.Name{CommonName: user, Organization: groups}, life, now)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.Certificate{Certificate: [][]byte{leaf.Raw}, PrivateKey: key, Leaf: leaf}, nil
}

// GroupMasters is the Kubernetes superuser group, which bypasses RBAC.
const GroupMasters = "system:masters"

// maxName bounds a name in a certificate, as X.520 does.
const maxName = 64

// KubernetesCA returns the Kubernetes CA certificate as PEM, or both during its rotation.
func (b *Bundle) KubernetesCA() []byte { return b.roots(AuthorityKubernetes) }

// issue makes a client certificate of an authority.
func issue(pair *siderox509.PEMEncodedCertificateAndKey, which string, subject pkix.Name, life time.Duration, now time.Time) (*x509.Certificate, any, error) {
	failed := func(err error) (*x509.Certificate, any, error) {
		return nil, nil, fmt.Errorf("cannot issue a client certificate: %w", err)
	}
	if life <= 0 || life > maxCertificateLife {
		return nil, nil, fmt.Errorf("a client certificate's lifetime must be positive and at most %s, not %s", maxCertificateLife, life)
	}
	authority, err := certificateOf(pair)
	if err != nil {
		return failed(fmt.Errorf("the %s CA: %w", which, err))
	}
	if now.After(authority.NotAfter) {
		return failed(fmt.Errorf("the %s CA expired at %s, and an expired CA cannot be rotated; check the clock, or see docs/security.md#expiry", which, authority.NotAfter.UTC().Format(time.RFC3339)))
	}
	signer, err := tls.X509KeyPair(pair.Crt, pair.Key)
	if err != nil {
		return failed(fmt.Errorf("cannot parse the key of the %s CA", which))
	}
	public, private, err := newKey(signer.PrivateKey)
	if err != nil {
		return failed(err)
	}
	serial, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127))
	if err != nil {
		return failed(err)
	}
	template := &x509.Certificate{
		SerialNumber:          serial,
		Subject:               subject,
		NotBefore:             now.Add(-backdated),
		NotAfter:              now.Add(life),
		KeyUsage:              x509.KeyUsageDigitalSignature,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
		BasicConstraintsValid: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, authority, public, signer.PrivateKey)
	if err != nil {
		return failed(err)
	}
	leaf, err := x509.ParseCertificate(der)
	return leaf, private, err
}

// newKey makes a key of the authority's type, so that a client's key is no weaker. An RSA key would take
// too long, so that CA gets P-256.
func newKey(authority any) (public, private any, err error) {
	var key crypto.Signer
	switch authority := authority.(type) {
	case ed25519.PrivateKey:
		return ed25519.GenerateKey(rand.Reader)
	case *mldsa.PrivateKey:
		key, err = mldsa.GenerateKey(authority.PublicKey().Parameters())
	case *ecdsa.PrivateKey:
		key, err = ecdsa.GenerateKey(authority.Curve, rand.Reader)
	default:
		key, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	}
	if err != nil {
		return nil, nil, err
	}
	return key.Public(), key, nil
}

// TalosconfigOptions configures [Bundle.Talosconfig].
type TalosconfigOptions struct {
	// Cluster names the context.
	Cluster string
	// Endpoints and Nodes are host or host:port, as in TalosMachine.spec.endpoint.
	Endpoints, Nodes []string
	Role             Role
	Life             time.Duration
	Now              time.Time
}

// Talosconfig returns a talosconfig with a new client certificate. It contains a private key.
func (b *Bundle) Talosconfig(options TalosconfigOptions) ([]byte, error) {
	leaf, key, err := b.mint(options.Role, options.Life, options.Now)
	if err != nil {
		return nil, err
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, fmt.Errorf("cannot issue a client certificate: %w", err)
	}
	blockType := "PRIVATE KEY"
	if _, ok := key.(ed25519.PrivateKey); ok {
		blockType = "ED25519 PRIVATE KEY" // as Talos's own tools write it
	}
	pair := &siderox509.PEMEncodedCertificateAndKey{
		Crt: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: leaf.Raw}),
		Key: pem.EncodeToMemory(&pem.Block{Type: blockType, Bytes: der}),
	}
	made := clientconfig.NewConfig(options.Cluster, endpointsOf(options.Endpoints), b.roots(AuthorityTalos), pair)
	for _, one := range made.Contexts {
		one.Nodes = endpointsOf(options.Nodes)
	}
	return made.Bytes()
}

// endpointsOf drops the default port: talosctl adds it, and takes nodes only without.
func endpointsOf(endpoints []string) []string {
	short := make([]string, 0, len(endpoints))
	for _, endpoint := range endpoints {
		target := schema.MachineSpec{Endpoint: endpoint}
		address := target.Address()
		if _, port, err := net.SplitHostPort(address); err == nil && port == strconv.Itoa(schema.TalosPort) {
			address = target.Host()
		}
		short = append(short, address)
	}
	return short
}

func (b *Bundle) Pool(a Authority) *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(b.roots(a)) // LoadBundle has parsed them.
	return pool
}
