package backup

import (
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
)

// passphraseInfo is the info string of the passphrase's derivation. Changing it would orphan every snapshot.
const passphraseInfo = "ichor.maesh.dev/etcd-backup/v1"

// Passphrase encrypts and decrypts one cluster's snapshots. Formatting it never prints the value.
type Passphrase struct{ text string }

// NewPassphrase derives a cluster's snapshot passphrase: 32 hex-encoded bytes of HKDF-SHA256, with
// cluster.secret as the secret and cluster.id as the salt. The strings are used as they appear in
// the bundle, without decoding.
func NewPassphrase(clusterID, clusterSecret string) (Passphrase, error) {
	if clusterID == "" || clusterSecret == "" {
		return Passphrase{}, errors.New("cannot derive the snapshot passphrase: the secrets bundle lacks cluster.id " +
			"or cluster.secret; import the running cluster's bundle with `ichor secrets import`")
	}
	key, err := hkdf.Key(sha256.New, []byte(clusterSecret), []byte(clusterID), passphraseInfo, sha256.Size)
	if err != nil {
		return Passphrase{}, fmt.Errorf("deriving the snapshot passphrase: %w", err)
	}
	return Passphrase{hex.EncodeToString(key)}, nil
}

// Secret returns the passphrase, for use with age and for redaction.
func (p Passphrase) Secret() string { return p.text }

// String hides the passphrase.
func (Passphrase) String() string { return "(passphrase)" }

// GoString hides the passphrase.
func (Passphrase) GoString() string { return "backup.Passphrase(hidden)" }
