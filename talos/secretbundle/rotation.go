package secretbundle

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	siderox509 "github.com/siderolabs/crypto/x509"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
)

// Authority is a CA that can be rotated.
type Authority string

// The CAs that can be rotated.
const (
	AuthorityTalos      Authority = "talos"
	AuthorityKubernetes Authority = "kubernetes"
	AuthorityEtcd       Authority = "etcd"
)

var rotatable = []Authority{AuthorityTalos, AuthorityKubernetes, AuthorityEtcd}

// Title returns the authority's name for use in a sentence.
func (a Authority) Title() string {
	switch a {
	case AuthorityTalos:
		return "Talos"
	case AuthorityKubernetes:
		return "Kubernetes"
	}
	return string(a)
}

// Concerns reports whether a machine has the CA. Only control planes have that of etcd.
func (a Authority) Concerns(controlPlane bool) bool { return controlPlane || a != AuthorityEtcd }

// Key returns the authority's key in [Bundle.CAs].
func (a Authority) Key() string {
	if a == AuthorityTalos {
		return "os"
	}
	return string(a)
}

// CAStage is how far a machine is in a rotation. Machines at most one stage apart trust each other.
type CAStage int

// The stages, in order.
const (
	CAOld    CAStage = iota // Only the old CA is trusted.
	CAAccept                // The old CA issues certificates, and the new one is accepted.
	CAIssue                 // The new CA issues certificates, and the old one is accepted.
	CADrop                  // Only the new CA is trusted.
)

func (s CAStage) String() string { return [...]string{"old", "accept", "issue", "drop"}[s] }

// Rotation identifies the replacement of one CA by the fingerprints of its certificates.
type Rotation struct {
	Authority Authority
	From, To  string
}

// transition holds the two bundles of a rotation, and the stage that configs are rendered for.
type transition struct {
	Rotation
	old, next *Bundle
	stage     CAStage
}

func (b *Bundle) ca(a Authority) *siderox509.PEMEncodedCertificateAndKey {
	return *fieldOf(b.secrets.Certs, a)
}

func fieldOf(certs *secrets.Certs, a Authority) **siderox509.PEMEncodedCertificateAndKey {
	switch a {
	case AuthorityTalos:
		return &certs.OS
	case AuthorityEtcd:
		return &certs.Etcd
	}
	return &certs.K8s
}

// withCA returns a copy of the bundle with one CA replaced.
func (b *Bundle) withCA(a Authority, ca *siderox509.PEMEncodedCertificateAndKey) *Bundle {
	copied, certs := *b.secrets, *b.secrets.Certs
	*fieldOf(&certs, a) = ca
	copied.Certs = &certs
	return &Bundle{secrets: &copied}
}

// GenerateNext returns a bundle that differs from b only in a newly generated CA.
func (b *Bundle) GenerateNext(a Authority, now time.Time) (*Bundle, error) {
	if !slices.Contains(rotatable, a) {
		return nil, fmt.Errorf("cannot rotate the CA %q; use talos, kubernetes or etcd", a)
	}
	ca, err := b.generateCA(a, now)
	if err != nil {
		return nil, fmt.Errorf("cannot generate the %s CA: %w", a.Title(), err)
	}
	return b.withCA(a, siderox509.NewCertificateAndKeyFromCertificateAuthority(ca)), nil
}

// generateCA keeps the key type of the current CA. Every machine and client can use that type, and the
// new CA is no weaker than the old one.
func (b *Bundle) generateCA(a Authority, now time.Time) (*siderox509.CertificateAuthority, error) {
	current, err := certificateOf(b.ca(a))
	if err != nil {
		return nil, err
	}
	options, err := secrets.KeyTypeOptions(current)
	if err != nil {
		return nil, err
	}
	options = append(options, siderox509.Organization(string(a)), siderox509.NotBefore(now), siderox509.NotAfter(now.Add(secrets.CAValidityTime)))
	return siderox509.NewSelfSignedCertificateAuthority(options...)
}

// WithNext returns a bundle for the rotation from b to next, at stage [CAOld]. Its clients reach
// machines at any stage. It fails unless the bundles differ in exactly one [Authority].
func (b *Bundle) WithNext(next *Bundle) (*Bundle, error) {
	from, to := b.CAs(), next.CAs()
	changed := slices.DeleteFunc(slices.Sorted(maps.Keys(from)), func(key string) bool { return from[key] == to[key] })
	if b.Fingerprint() != next.Fingerprint() {
		return nil, errors.New("it has a different cluster ID, cluster secret or encryption secret")
	}
	if len(changed) == 0 {
		return nil, errors.New("it has no new CA")
	}
	for _, a := range rotatable {
		switch {
		case !slices.Equal(changed, []string{a.Key()}):
		case bytes.Equal(b.ca(a).Key, next.ca(a).Key):
			return nil, fmt.Errorf("its %s CA has the old key, so it would revoke nothing", a.Title())
		case !b.withCA(a, next.ca(a)).Same(next):
			return nil, fmt.Errorf("it changes a token or key besides the %s CA", a.Title())
		default:
			return &Bundle{secrets: b.secrets, transition: &transition{Rotation{a, from[a.Key()], to[a.Key()]}, b, next, CAOld}}, nil
		}
	}
	return nil, fmt.Errorf("it changes these CAs: %s; a rotation changes only one of the Talos, Kubernetes and etcd CAs", strings.Join(changed, ", "))
}

// Rotation returns the rotation of a bundle from [Bundle.WithNext], and otherwise the zero value.
func (b *Bundle) Rotation() Rotation {
	if b.transition == nil {
		return Rotation{}
	}
	return b.transition.Rotation
}

// At returns the bundle at a stage of its rotation. The stage selects the CA that issues
// certificates and the CAs in rendered configs. Without a rotation, At returns b.
func (b *Bundle) At(stage CAStage) *Bundle {
	if b.transition == nil || b.transition.stage == stage {
		return b
	}
	t := *b.transition
	t.stage = stage
	return &Bundle{secrets: t.trusted()[0].secrets, transition: &t}
}

// Rotated returns the next bundle alone, which no longer trusts the old CA. Without a rotation, it
// returns b.
func (b *Bundle) Rotated() *Bundle {
	if b.transition == nil {
		return b
	}
	return b.transition.next
}

// trusted returns the bundles whose CA a config at this stage has, the issuing one first.
func (t transition) trusted() []*Bundle {
	return [...][]*Bundle{{t.old}, {t.old, t.next}, {t.next, t.old}, {t.next}}[t.stage]
}

// TrustedCAs returns the rotated CAs that a config has at the bundle's stage, the issuing one first. It
// returns nil without a rotation.
func (b *Bundle) TrustedCAs() (cas []*siderox509.PEMEncodedCertificateAndKey) {
	if b.transition == nil {
		return nil
	}
	for _, trusted := range b.transition.trusted() {
		cas = append(cas, trusted.ca(b.transition.Authority))
	}
	return cas
}

// Sides returns the two bundles of a rotation. Both are nil without one.
func (b *Bundle) Sides() (old, next *Bundle) {
	if b == nil || b.transition == nil {
		return nil, nil
	}
	return b.transition.old, b.transition.next
}

// issuers returns a bundle for each CA that may have issued a server's certificate.
func (b *Bundle) issuers(a Authority) []*Bundle {
	if t := b.transition; t != nil && t.Authority == a {
		return []*Bundle{t.old, t.next}
	}
	return []*Bundle{b}
}

// Trusts reports whether the bundle's clients trust the CA with a fingerprint.
func (b *Bundle) Trusts(a Authority, fingerprint string) bool {
	return slices.ContainsFunc(b.issuers(a), func(issuer *Bundle) bool { return fingerprintPEM(issuer.ca(a).Crt) == fingerprint })
}

// For returns the bundle that issues client certificates for a server whose certificate chains to
// root. A server always accepts its own CA, so clients need not know the stage of a rotation.
func (b *Bundle) For(root *x509.Certificate) *Bundle {
	if t := b.transition; t != nil {
		switch fingerprintDER(root.Raw) {
		case t.From:
			return t.old
		case t.To:
			return t.next
		}
	}
	return b
}

// roots returns the PEM certificates that the bundle's clients trust.
func (b *Bundle) roots(a Authority) (roots []byte) {
	for _, issuer := range b.issuers(a) {
		if len(roots) > 0 && !bytes.HasSuffix(roots, []byte("\n")) {
			roots = append(roots, '\n')
		}
		roots = append(roots, issuer.ca(a).Crt...)
	}
	return roots
}
