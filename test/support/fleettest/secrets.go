// Package fleettest builds fleets for tests: secrets, documents, and an in-memory branch and bucket.
// Its constructors panic if key generation fails.
package fleettest

import (
	"filippo.io/age"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos/secretbundle"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// Bundle generates a cluster's secrets. It uses the last contract without an RSA key, which takes
// a second to generate. Later versions of Talos accept such a bundle.
func Bundle() *secretbundle.Bundle { return must(secretbundle.Generate("v1.6")) }

// ID returns the spec.id of a bundle's cluster.
func ID(bundle *secretbundle.Bundle) string { return schema.ClusterID(bundle.ClusterID()) }

// Sealer returns what authenticates the state of a bundle's cluster.
func Sealer(bundle *secretbundle.Bundle) *statefile.Sealer {
	material := bundle.SealingMaterial()
	return must(statefile.NewSealer(material.ClusterID, material.EncryptionSecret, ""))
}

// Owner returns the keys for the snapshots of a bundle's cluster.
func Owner(bundle *secretbundle.Bundle) backup.Owner {
	material := bundle.SealingMaterial()
	return must(backup.NewOwner(material.ClusterID, material.ClusterSecret, material.EncryptionSecret))
}

// Key is an age key pair.
type Key struct {
	*age.X25519Identity
	Identities *sealed.Identities
	Recipients []sealed.Recipient
}

// NewKey generates a key pair.
func NewKey() Key {
	identity := must(age.GenerateX25519Identity())
	return Key{identity, must(sealed.ParseIdentities("identity", []byte(identity.String()))),
		must(sealed.ParseRecipients("recipients.txt", []byte(identity.Recipient().String())))}
}

// Encrypt returns the contents of an encrypted file.
func (k Key) Encrypt(text string) string {
	return string(must(sealed.Seal(k.Recipients, []byte(text))))
}

// EncryptBundle returns the contents of a cluster's secrets.age.
func (k Key) EncryptBundle(bundle *secretbundle.Bundle) string {
	return k.Encrypt(string(must(bundle.Marshal())))
}
