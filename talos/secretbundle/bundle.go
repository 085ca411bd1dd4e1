package secretbundle

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	siderox509 "github.com/siderolabs/crypto/x509"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/file/userfile"
	"ichor.maesh.dev/internal/yaml/yamllimit"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

// maxBundle bounds the text of a secrets bundle; a real one has some 20 KiB.
const maxBundle = 1 << 20

// Bundle is a cluster's Talos secrets bundle, in the format of `talosctl gen secrets`. It is
// immutable, and formatting it never prints secrets.
type Bundle struct {
	secrets *secrets.Bundle
	// transition is set while a CA is rotated. secrets then has the CA that issues certificates.
	transition *transition
}

// String returns a placeholder that hides the secrets.
func (b *Bundle) String() string { return "(secrets bundle)" }

// GoString returns a placeholder that hides the secrets.
func (b *Bundle) GoString() string { return "(secrets bundle)" }

// Secrets returns the machinery's form of the bundle, which has its keys. Callers must not change or print it.
func (b *Bundle) Secrets() *secrets.Bundle { return b.secrets }

// Load parses a secrets bundle. Errors name the field but never quote its value.
func Load(data []byte) (*Bundle, error) {
	var documents []*yaml.Node
	// A mistake that leaves the file readable is ignored, because a running cluster may have it.
	_, unreadable := userfile.Read(data, new(yamllimit.Usage), func(document *yaml.Node) { documents = append(documents, document) })
	if HasSOPSMetadata(documents) {
		return nil, errSOPSBundle
	}
	if len(data) > maxBundle {
		return nil, fmt.Errorf("the secrets bundle is larger than %d bytes", maxBundle)
	}
	if unreadable != nil {
		return nil, fmt.Errorf("the secrets bundle is damaged: %w", unreadable)
	}
	loaded := &secrets.Bundle{}
	decoder := yaml.NewDecoder(bytes.NewReader(data))
	decoder.KnownFields(true)
	err := decoder.Decode(loaded)
	if failed, located := errors.AsType[*yaml.LoadError](err); located && bundleKey.Match(data) {
		return nil, fmt.Errorf("the secrets bundle is damaged: line %d has %s; compare it with the output of 'talosctl gen secrets'",
			max(1, failed.Mark.Line), decodeCause(failed))
	} else if err != nil {
		return nil, errors.New("the secrets bundle is not in the format of 'talosctl gen secrets' (cluster, secrets, " +
			"trustdinfo, certs); use 'ichor secrets import' to extract it from a control plane's config")
	}
	if err := decoder.Decode(new(yaml.Node)); !errors.Is(err, io.EOF) {
		return nil, errors.New("the secrets bundle must be a single YAML document")
	}
	return New(loaded)
}

// decodeCause replaces the decoder's message, which can quote a secret.
func decodeCause(failed *yaml.LoadError) string {
	switch {
	case strings.Contains(failed.Message, "not found in type"):
		return "an unknown field"
	case strings.Contains(failed.Message, "already defined"):
		return "a repeated field"
	}
	return "a value of the wrong type, or invalid base64"
}

// bundleKey matches a top-level key that a bundle has and a machine config does not.
var bundleKey = regexp.MustCompile(`(?m)^(trustdinfo|certs):`)

// Resembles reports whether a file is meant to be a bundle, although it may be damaged or encrypted with SOPS.
func Resembles(data []byte) bool {
	documents, _ := yamllimit.Parse(data) // A damaged bundle still has its keys.
	return HasSOPSMetadata(documents) || bundleKey.Match(data)
}

// New checks the machinery's form of a bundle, and takes ownership of it.
func New(loaded *secrets.Bundle) (*Bundle, error) {
	if err := validateBundle(loaded); err != nil {
		return nil, fmt.Errorf("the secrets bundle is incomplete or damaged: %w", err)
	}
	loaded.Clock = secrets.NewClock()
	return &Bundle{secrets: loaded}, nil
}

// validateBundle is the machinery's check, with its words kept only where they can't quote a value.
func validateBundle(loaded *secrets.Bundle) error {
	if err := loaded.Validate(talosrelease.NewestContract); err != nil {
		return errors.New(bundleProblem(loaded))
	}
	for name, pair := range authorities(loaded) {
		if _, err := tls.X509KeyPair(pair.Crt, pair.Key); err != nil {
			return fmt.Errorf("certs.%s: the certificate and key do not match", name)
		}
		if _, err := certificateOf(pair); err != nil {
			return fmt.Errorf("certs.%s: %w", name, err)
		}
	}
	return nil
}

// bundleProblem names the first part that is missing or wrong.
func bundleProblem(b *secrets.Bundle) string {
	switch {
	case b.Cluster == nil || b.Cluster.ID == "" || b.Cluster.Secret == "":
		return "cluster.id and cluster.secret are required"
	case b.Secrets == nil || b.Secrets.BootstrapToken == "":
		return "secrets.bootstraptoken is required"
	case (b.Secrets.AESCBCEncryptionSecret == "") == (b.Secrets.SecretboxEncryptionSecret == ""):
		return "exactly one of secrets.secretboxencryptionsecret and secrets.aescbcencryptionsecret is required"
	case b.TrustdInfo == nil || b.TrustdInfo.Token == "":
		return "trustdinfo.token is required"
	case b.Certs == nil:
		return "certs is required"
	}
	for _, name := range []string{"os", "k8s", "k8saggregator", "etcd"} {
		pair := authorities(b)[name]
		if pair == nil {
			return "certs." + name + " is required"
		}
		if _, err := tls.X509KeyPair(pair.Crt, pair.Key); err != nil {
			return "certs." + name + " is not a valid certificate and key pair"
		}
	}
	return "certs.k8sserviceaccount is not a private key"
}

func authorities(b *secrets.Bundle) map[string]*siderox509.PEMEncodedCertificateAndKey {
	found := map[string]*siderox509.PEMEncodedCertificateAndKey{}
	if b.Certs == nil {
		return found
	}
	for name, pair := range map[string]*siderox509.PEMEncodedCertificateAndKey{
		"os": b.Certs.OS, "k8s": b.Certs.K8s, "k8saggregator": b.Certs.K8sAggregator, "etcd": b.Certs.Etcd,
	} {
		if pair != nil {
			found[name] = pair
		}
	}
	return found
}

func certificateOf(pair *siderox509.PEMEncodedCertificateAndKey) (*x509.Certificate, error) {
	block, _ := pem.Decode(pair.Crt)
	if block == nil || block.Type != "CERTIFICATE" {
		return nil, errors.New("no PEM certificate found")
	}
	certificate, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil, errors.New("cannot parse the certificate")
	}
	if !certificate.IsCA {
		return nil, errors.New("the certificate is not a CA")
	}
	return certificate, nil
}

// Generate generates cluster secrets for a Talos version contract such as "v1.13".
func Generate(contract string) (*Bundle, error) {
	version, err := talosrelease.ParseContract(contract)
	if err != nil {
		return nil, err
	}
	// The RSA key can take minutes on a busy machine. A CA dated after it would look like a rotation.
	made, err := secrets.NewBundle(secrets.NewFixedClock(time.Now()), version)
	if err != nil {
		return nil, fmt.Errorf("generating secrets: %w", err)
	}
	return New(made)
}

// Marshal returns the bundle in the format of `talosctl gen secrets`. The result is plaintext and
// should be encrypted immediately.
func (b *Bundle) Marshal() ([]byte, error) {
	var out bytes.Buffer
	encoder := yaml.NewEncoder(&out)
	encoder.SetIndent(4)
	if err := encoder.Encode(b.secrets); err != nil {
		return nil, errors.New("cannot encode the secrets bundle")
	}
	return out.Bytes(), nil
}

var bootstrapToken = regexp.MustCompile(`^[a-z0-9]{6}\.[a-z0-9]{16}$`)

// CheckBootstrapToken reports a token that Kubernetes would not accept. [Load] accepts it, because a
// running cluster may have it.
func (b *Bundle) CheckBootstrapToken() error {
	if bootstrapToken.MatchString(b.secrets.Secrets.BootstrapToken) {
		return nil
	}
	return errors.New("the bootstrap token is malformed, so no node could join Kubernetes; " +
		"it must have 6 lower-case letters or digits, a dot, and 16 more")
}

// ClusterID returns the bundle's raw cluster ID, from which [schema.ClusterID] derives
// TalosCluster.spec.id.
func (b *Bundle) ClusterID() string { return b.secrets.Cluster.ID }

// SealingMaterial holds the inputs for deriving the state's MAC key and the backup passphrase. The
// strings are used as they appear in the bundle, without decoding.
type SealingMaterial struct {
	ClusterID     string
	ClusterSecret string
	// EncryptionSecret is secretboxEncryptionSecret, or else aescbcEncryptionSecret. Only control
	// planes have it.
	EncryptionSecret string
}

// SealingMaterial returns the bundle's key derivation inputs.
func (b *Bundle) SealingMaterial() SealingMaterial {
	secret := cmp.Or(b.secrets.Secrets.SecretboxEncryptionSecret, b.secrets.Secrets.AESCBCEncryptionSecret)
	return SealingMaterial{b.secrets.Cluster.ID, b.secrets.Cluster.Secret, secret}
}

// CAs returns the hex SHA-256 fingerprints of the CA certificates by name: os, kubernetes, etcd and
// aggregator.
func (b *Bundle) CAs() map[string]string {
	prints := map[string]string{}
	for name, pair := range authorities(b.secrets) {
		prints[caNames[name]] = fingerprintPEM(pair.Crt)
	}
	return prints
}

// Fingerprint returns a hash that identifies the bundle's cluster. It covers the cluster ID,
// cluster secret and encryption secret, on which backups and state authentication depend. The
// cluster secret has 32 random bytes, so the hash reveals nothing about it. CA rotation does not
// change the fingerprint; use [Bundle.CAs] to detect that.
func (b *Bundle) Fingerprint() string {
	hash := sha256.New()
	for _, part := range []string{"ichor.maesh.dev/bundle/v1", b.secrets.Cluster.ID, b.secrets.Cluster.Secret, b.SealingMaterial().EncryptionSecret} {
		fmt.Fprintf(hash, "%d:%s,", len(part), part)
	}
	return hex.EncodeToString(hash.Sum(nil))
}

// ErrReplaced explains the refusal of a bundle whose [Bundle.Fingerprint] has changed.
var ErrReplaced = errors.New("the secrets bundle has a different cluster ID, cluster secret or encryption secret, " +
	"which would orphan the state and every backup; restore the previous bundle")

// Same reports whether two bundles have the same secrets and CAs, and so render the same configs.
func (b *Bundle) Same(other *Bundle) bool {
	return b.Fingerprint() == other.Fingerprint() && maps.Equal(b.CAs(), other.CAs()) && slices.Equal(b.Scalars(), other.Scalars()) &&
		b.Rotation() == other.Rotation() && (b.transition == nil || b.transition.stage == other.transition.stage)
}

// Scalars returns every secret string for redaction: tokens and their secret halves, secrets, and
// private keys both as PEM and in the base64 form used in configs.
func (b *Bundle) Scalars() []string {
	inside := b.secrets
	found := []string{
		inside.Cluster.Secret, inside.Secrets.BootstrapToken, inside.TrustdInfo.Token,
		inside.Secrets.SecretboxEncryptionSecret, inside.Secrets.AESCBCEncryptionSecret,
	}
	for _, token := range []string{inside.Secrets.BootstrapToken, inside.TrustdInfo.Token} {
		if _, secret, ok := bytes.Cut([]byte(token), []byte(".")); ok {
			found = append(found, string(secret))
		}
	}
	keys := [][]byte{inside.Certs.K8sServiceAccount.Key}
	for _, pair := range authorities(inside) {
		keys = append(keys, pair.Key)
	}
	if t := b.transition; t != nil {
		keys = append(keys, t.old.ca(t.Authority).Key, t.next.ca(t.Authority).Key)
	}
	for _, key := range keys {
		found = append(found, string(key), base64.StdEncoding.EncodeToString(key))
		if block, _ := pem.Decode(key); block != nil {
			found = append(found, base64.StdEncoding.EncodeToString(block.Bytes))
		}
	}
	slices.Sort(found)
	return slices.DeleteFunc(slices.Compact(found), func(value string) bool { return value == "" })
}

// backdated is how far in the past a minted certificate begins: nodes' clocks run behind.
const backdated = 5 * time.Minute
