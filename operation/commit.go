package operation

import (
	"fmt"
	"time"

	"golang.org/x/crypto/ssh"

	"ichor.maesh.dev/internal/git/signedcommit"
	"ichor.maesh.dev/internal/text/printable"
)

// CommitNamespace is the SSH signature namespace that Git uses for commits.
const CommitNamespace = "git"

// VerifyCommit verifies a commit signature and returns its signer. The payload is the commit object
// without the signature. It is like [AllowedSigners.Verify] with [CommitNamespace], for which, as
// in OpenSSH, a line without namespaces= is sufficient.
//
// Permission is evaluated at now and not at the commit's timestamp, which the holder of an expired
// key could backdate.
func (s *AllowedSigners) VerifyCommit(payload, armoured []byte, now time.Time) (Signer, *Refusal) {
	return s.Verify(payload, armoured, now, CommitNamespace)
}

// CommitSigners describes the signers that may sign commits, in line order.
func (s *AllowedSigners) CommitSigners() []string {
	var list []string
	for _, line := range s.lines {
		if _, revoked := s.revoked[string(line.key.Marshal())]; revoked || strongKey("", line.key) != nil || line.hasNamespaces && !line.allows(CommitNamespace) {
			continue
		}
		who := fmt.Sprintf("%s (%s, line %d)", printable.Text(line.principals), ssh.FingerprintSHA256(line.key), line.number)
		if line.authority {
			who = fmt.Sprintf("%s with a certificate from %s (line %d)", printable.Text(line.principals), ssh.FingerprintSHA256(line.key), line.number)
		}
		list = append(list, who+during(line.after, line.before))
	}
	return list
}

// during says the bounds of a right in time; empty when there are none.
func during(from, until time.Time) string {
	text := ""
	if !from.IsZero() {
		text += " from " + from.Format(time.RFC3339)
	}
	if !until.IsZero() {
		text += " until " + until.Format(time.RFC3339)
	}
	return text
}

// CommitSigners holds the keys that may sign the commits that the agent applies.
type CommitSigners struct {
	// SSH holds the allowed signers and PGP the OpenPGP keys. Either may be nil.
	SSH *AllowedSigners
	PGP *signedcommit.Keyring
}

// Names describes the signers for display.
func (s CommitSigners) Names() []string {
	var list []string
	if s.SSH != nil {
		list = append(list, s.SSH.CommitSigners()...)
	}
	if s.PGP != nil {
		for _, key := range s.PGP.Keys() {
			list = append(list, key.String()+" (OpenPGP)")
		}
	}
	return list
}
