package statefile

import (
	"cmp"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"

	"ichor.maesh.dev/schema"
)

// sealInfo is the info string of the key's derivation. Changing it would make every sealed record a forged one.
const sealInfo = "ichor.maesh.dev/state-mac/v1"

// sealPrefix starts a seal in a record and names how it was computed.
const sealPrefix = "hmac-sha256:"

// Sealer computes and verifies the MACs ("seals") of one cluster's records. Its key is derived from
// parts of the secrets bundle that only control plane configs contain. Functions that are given a
// nil *Sealer skip verification and cannot write records.
type Sealer struct {
	key []byte
	// clusterID is the spec.id of the bundle.
	clusterID string
}

// NewSealer derives the key with HKDF-SHA256. The secret is the bundle's secretbox encryption
// secret, or its aescbc secret if there is none, and the salt is the cluster ID. The strings are
// used as they appear in the bundle, without decoding.
func NewSealer(clusterID, secretboxSecret, aescbcSecret string) (*Sealer, error) {
	secret := cmp.Or(secretboxSecret, aescbcSecret)
	if clusterID == "" || secret == "" {
		return nil, errors.New("cannot authenticate the state: the secrets bundle has no cluster ID or no encryption " +
			"secret (secretbox or aescbc); import the running cluster's bundle with `ichor secrets import`")
	}
	key, err := hkdf.Key(sha256.New, []byte(secret), []byte(clusterID), sealInfo, sha256.Size)
	if err != nil {
		return nil, fmt.Errorf("deriving the state's authentication key: %w", err)
	}
	return &Sealer{key: key, clusterID: schema.ClusterID(clusterID)}, nil
}

// Seal returns the MAC of a record: HMAC-SHA256 over the newline-terminated lines
// "ichor.maesh.dev/record/v1", key, generation (decimal) and nonce, followed by content.
func (s *Sealer) Seal(key string, generation uint64, nonce string, content []byte) string {
	mac := hmac.New(sha256.New, s.key)
	mac.Write([]byte(recordFormat + "\n" + key + "\n" + strconv.FormatUint(generation, 10) + "\n" + nonce + "\n"))
	mac.Write(content)
	return sealPrefix + hex.EncodeToString(mac.Sum(nil))
}

// Check reports whether seal is the valid MAC of the record.
func (s *Sealer) Check(seal, key string, generation uint64, nonce string, content []byte) bool {
	return hmac.Equal([]byte(seal), []byte(s.Seal(key, generation, nonce, content)))
}
