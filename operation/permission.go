package operation

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"

	"ichor.maesh.dev/internal/text/printable"
)

// Signer identifies the allowed signer that made a signature. It is recorded in the audit log.
type Signer struct {
	// Principal is the line's principals, or the principal in the certificate. It is informational
	// only.
	Principal string
	// Fingerprint identifies the signing key. Line is the allowed signers line that permits it, and
	// Namespace is the signature's namespace.
	Fingerprint string
	Line        int
	Namespace   string
	// Certificate is nil if the line lists the key directly.
	Certificate *Certificate
}

// Certificate describes the SSH certificate that links a signing key to an allowed CA.
type Certificate struct {
	Serial uint64
	KeyID  string
	// Authority is the fingerprint of the key that signed the certificate.
	Authority   string
	ValidBefore time.Time
}

// String describes the signer.
func (s Signer) String() string {
	text := fmt.Sprintf("%s (%s, line %d of the allowed signers)", s.Principal, s.Fingerprint, s.Line)
	if c := s.Certificate; c != nil {
		text = fmt.Sprintf("%s (%s with certificate %q, serial %d, of %s, line %d of the allowed signers)", s.Principal, s.Fingerprint,
			c.KeyID, c.Serial, c.Authority, s.Line)
	}
	return text
}

// Verify verifies a signature over data and returns its signer. The signature must use one of the
// namespaces, and a line must allow that namespace for the key at time now. An empty signature is
// treated as missing.
func (s *AllowedSigners) Verify(data, armoured []byte, now time.Time, namespaces ...string) (Signer, *Refusal) {
	if len(armoured) == 0 {
		return Signer{}, refuse(SignatureMissing, "there is no signature; create one with ssh-keygen -Y sign -n %s "+
			"-f KEY FILE", strings.Join(namespaces[:min(1, len(namespaces))], ""))
	}
	signed, refusal := readSignature(armoured)
	if refusal != nil {
		return Signer{}, refusal
	}
	if !oneOf(signed.Namespace, namespaces) {
		return Signer{}, refuse(NamespaceWrong, "the signature is for the namespace %q, but must be for %s; sign "+
			"again with -n", printable.Text(signed.Namespace),
			strings.Join(namespaces, " or "))
	}
	if err := signed.covers(data); err != nil {
		return Signer{}, refuse(SignatureWrong, "the signature by %s does not match the content; if the file was "+
			"changed, sign it again", ssh.FingerprintSHA256(signed.key))
	}
	if refusal := s.isRevoked(signed); refusal != nil {
		return Signer{}, refusal
	}
	return s.permits(signed, now)
}

func oneOf(name string, names []string) bool {
	return name != "" && slices.Contains(names, name)
}

func (s *AllowedSigners) isRevoked(signed *signature) *Refusal {
	if line, ok := s.revoked[string(signed.key.Marshal())]; ok {
		return refuse(KeyRevoked, "the key %s is revoked (line %d of the revoked signers); sign with another key", ssh.FingerprintSHA256(signed.key), line)
	}
	if signed.certificate == nil {
		return nil
	}
	if line, ok := s.revoked[string(signed.certificate.SignatureKey.Marshal())]; ok {
		return refuse(KeyRevoked, "the certificate's CA %s is revoked (line %d of the revoked signers); sign with another key",
			ssh.FingerprintSHA256(signed.certificate.SignatureKey), line)
	}
	return nil
}

// permits makes the one pass over the lines. When none permits it, the one that came nearest says why.
func (s *AllowedSigners) permits(signed *signature, now time.Time) (Signer, *Refusal) {
	var nearest *Refusal
	distance := 0
	for _, line := range s.lines {
		signer, came, refusal := line.permits(signed, now)
		if came == 0 {
			continue
		}
		if refusal == nil {
			return signer, nil
		}
		if came > distance {
			nearest, distance = refusal, came
		}
	}
	if nearest == nil {
		nearest = s.unknown(signed)
	}
	return Signer{}, nearest
}

// unknown says that no line speaks of the key, and what comes near.
func (s *AllowedSigners) unknown(signed *signature) *Refusal {
	if signed.certificate == nil {
		for _, line := range s.lines {
			if same(line.key, signed.key) {
				return refuse(KeyUnknown, "signed by the key %s, which line %d of the allowed signers lists as "+
					"cert-authority; a CA key can only issue certificates",
					ssh.FingerprintSHA256(signed.key), line.number)
			}
		}
		return refuse(KeyUnknown, "signed by the key %s, which is not in the allowed signers", ssh.FingerprintSHA256(signed.key))
	}
	authority := ssh.FingerprintSHA256(signed.certificate.SignatureKey)
	for _, line := range s.lines {
		if same(line.key, signed.certificate.SignatureKey) {
			return refuse(KeyUnknown, "signed with a certificate from %s, but line %d of the allowed signers lacks "+
				"cert-authority", authority, line.number)
		}
	}
	return refuse(KeyUnknown, "signed with a certificate from %s, which is not a cert-authority in the allowed signers", authority)
}

// How near a line came.
const (
	otherKey = iota
	badCertificate
	withoutNamespaces
	badNamespace
	badTime
	permitted
)

// permits asks one line: the key, the namespace, the time.
func (l *signerLine) permits(signed *signature, now time.Time) (Signer, int, *Refusal) {
	signer := Signer{Principal: printable.Text(l.principals), Fingerprint: ssh.FingerprintSHA256(signed.key), Line: l.number, Namespace: signed.Namespace}
	certificate := signed.certificate
	switch {
	case certificate == nil && (l.authority || !same(l.key, signed.key)),
		certificate != nil && (!l.authority || !same(l.key, certificate.SignatureKey)):
		return signer, otherKey, nil
	case certificate != nil:
		principal, refusal := l.certified(certificate)
		if refusal != nil {
			return signer, badCertificate, refusal
		}
		signer.Principal = printable.Text(principal)
		signer.Certificate = &Certificate{Serial: certificate.Serial, KeyID: printable.Text(certificate.KeyId),
			Authority: ssh.FingerprintSHA256(certificate.SignatureKey), ValidBefore: time.Unix(int64(certificate.ValidBefore), 0).UTC()}
	}
	switch {
	case !l.hasNamespaces && signed.Namespace == CommitNamespace: // as OpenSSH has it
	case !l.hasNamespaces:
		return signer, withoutNamespaces, refuse(NamespacesMissing,
			"line %d of the allowed signers lists the key without namespaces=, which allows commits but not "+
				"operations; add namespaces=%q",
			l.number, signed.Namespace)
	case !l.allows(signed.Namespace):
		return signer, badNamespace, refuse(NamespaceNotAllowed, "line %d of the allowed signers allows %q, but not %s", l.number,
			printable.Text(l.namespaces), printable.Text(signed.Namespace))
	}
	if refusal := l.timely(certificate, now); refusal != nil {
		return signer, badTime, refusal
	}
	return signer, permitted, nil
}

// certified says which principal of the line a certificate names. Its time is not asked.
func (l *signerLine) certified(c *ssh.Certificate) (string, *Refusal) {
	no := func(format string, args ...any) (string, *Refusal) {
		return "", refuse(CertificateRefused, "the certificate %q (serial %d) is rejected: %s", printable.Text(c.KeyId), c.Serial, fmt.Sprintf(format, args...))
	}
	switch {
	case c.CertType != ssh.UserCert:
		return no("it is a host certificate; use a user certificate")
	case len(c.ValidPrincipals) == 0:
		return no("it has no principals, so it would match anyone; issue one with ssh-keygen -n")
	case c.ValidBefore == ssh.CertTimeInfinity || int64(c.ValidBefore) < 0:
		return no("it never expires; issue one with ssh-keygen -V")
	case len(c.CriticalOptions) > 0:
		return no("it has a critical option, and none are supported; issue one without it")
	}
	principal := ""
	for _, named := range c.ValidPrincipals {
		if principal == "" && matchesList(named, l.principals) {
			principal = named
		}
	}
	if principal == "" {
		return no("it is for %s, but line %d of the allowed signers is for %s", printable.Text(strings.Join(c.ValidPrincipals, ", ")), l.number, printable.Text(l.principals))
	}
	during := time.Unix(int64(c.ValidBefore)-1, 0)
	checker := ssh.CertChecker{Clock: func() time.Time { return during }}
	if err := checker.CheckCert(principal, c); err != nil {
		return no("%s", printable.Text(err.Error()))
	}
	return principal, nil
}

// timely says whether the line, and the certificate if there is one, hold at that time. As in OpenSSH a line still holds in
// the second of its valid-before and a certificate doesn't.
func (l *signerLine) timely(c *ssh.Certificate, now time.Time) *Refusal {
	second := now.Unix()
	switch {
	case !l.after.IsZero() && second < l.after.Unix():
		return refuse(KeyNotYetValid, "line %d of the allowed signers is not valid until %s (now %s)", l.number, stamp(l.after), stamp(now))
	case !l.before.IsZero() && second > l.before.Unix():
		return refuse(KeyExpired, "line %d of the allowed signers expired at %s (now %s)", l.number, stamp(l.before), stamp(now))
	case c == nil:
		return nil
	case second < 0 || uint64(second) < c.ValidAfter:
		return refuse(CertificateNotYetValid, "the certificate %q (serial %d) is not valid until %s (now %s)", printable.Text(c.KeyId), c.Serial,
			stamp(time.Unix(int64(min(c.ValidAfter, 1<<38)), 0)), stamp(now))
	case uint64(second) >= c.ValidBefore:
		return refuse(CertificateExpired, "the certificate %q (serial %d) expired at %s (now %s)", printable.Text(c.KeyId), c.Serial,
			stamp(time.Unix(int64(c.ValidBefore), 0)), stamp(now))
	}
	return nil
}

func stamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }
