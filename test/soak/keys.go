package soak

import (
	"crypto/ed25519"
	"crypto/rand"
	"fmt"

	"golang.org/x/crypto/ssh"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/validate"
)

// Keys is what takes long to make and is made once for many histories.
type Keys struct {
	Identities *sealed.Identities
	// Recipient is the public key of Identities.
	Recipient string
	Validator reconcile.Validator
	Signers   *operation.AllowedSigners
	Clusters  []*ClusterKeys
	key       fleettest.Key
	alice     ssh.Signer
	mallory   ssh.Signer
}

// ClusterKeys are the secrets of one cluster.
type ClusterKeys struct {
	Bundle *secretbundle.Bundle
	ID     string
	Sealer *statefile.Sealer
	// Owner is whose its snapshots are.
	Owner backup.Owner
	// Sealed is the text of its secrets.age.
	Sealed string
	// rotations are sequences of bundles that follow Bundle, by the CA that is rotated first.
	rotations map[secretbundle.Authority][]nextBundle
}

// clusterNames are the clusters that a history may have.
func clusterNames() []string { return []string{"prod", "edge"} }

// NewKeys makes the secrets of all clusters, and who may sign.
func NewKeys() (*Keys, error) {
	key := fleettest.NewKey()
	k := &Keys{Identities: key.Identities, Recipient: key.Recipient().String(), key: key}
	var err error
	if k.Validator, err = validate.New(); err != nil {
		return nil, err
	}
	for range clusterNames() {
		k.Clusters = append(k.Clusters, newClusterKeys(key, fleettest.Bundle()))
	}
	if k.alice, err = newSigner(); err != nil {
		return nil, err
	}
	if k.mallory, err = newSigner(); err != nil {
		return nil, err
	}
	k.Signers, err = allowing(k.alice)
	return k, err
}

// allowing lets these sign whatever there is to sign.
func allowing(signers ...ssh.Signer) (*operation.AllowedSigners, error) {
	text := ""
	for n, signer := range signers {
		text += fmt.Sprintf(`signer-%d namespaces="ichor-operation@*,ichor-override@*" %s`, n+1, ssh.MarshalAuthorizedKey(signer.PublicKey()))
	}
	return operation.ParseAllowedSigners("allowed_signers", []byte(text))
}

func newClusterKeys(key fleettest.Key, bundle *secretbundle.Bundle) *ClusterKeys {
	return &ClusterKeys{Bundle: bundle, ID: fleettest.ID(bundle), Sealer: fleettest.Sealer(bundle), Owner: fleettest.Owner(bundle), Sealed: key.EncryptBundle(bundle),
		rotations: map[secretbundle.Authority][]nextBundle{
			secretbundle.AuthorityTalos:      newRotations(key, bundle, secretbundle.AuthorityTalos, secretbundle.AuthorityKubernetes),
			secretbundle.AuthorityKubernetes: newRotations(key, bundle, secretbundle.AuthorityKubernetes, secretbundle.AuthorityTalos),
			secretbundle.AuthorityEtcd:       newRotations(key, bundle, secretbundle.AuthorityEtcd, secretbundle.AuthorityKubernetes),
		}}
}

func newSigner() (ssh.Signer, error) {
	_, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, err
	}
	return ssh.NewSignerFromKey(private)
}
