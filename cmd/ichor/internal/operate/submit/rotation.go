package submit

import (
	"fmt"

	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/reconcile/setup"
	"ichor.maesh.dev/talos/bundles"
	"ichor.maesh.dev/talos/secretbundle"
)

// prepareRotation takes the two CAs of a rotation from the secrets bundles in Git.
func (p *preparer) prepareRotation() error {
	fleet, cluster := p.Workspace.Fleet, p.target.Cluster.Object
	identities, err := setup.LoadIdentities(p.IdentityFiles)
	if err != nil {
		return failure.New(err, "")
	}
	bundle, err := bundles.Open(fleet, cluster, identities)
	if err != nil {
		return failure.New(fmt.Errorf("cannot read the CAs of %s: %w", cluster.Metadata.Name, err), "set --age-identity to a key that decrypts the secrets bundle")
	}
	if bundle, err = bundles.WithNext(bundle, fleet, cluster, identities); err != nil {
		return failure.Refuse(err, "")
	}
	rotation := bundle.Rotation()
	if rotation == (secretbundle.Rotation{}) {
		return failure.Refuse(fmt.Errorf("%s has no next secrets bundle (%s) on the watched branch", cluster.Metadata.Name, cluster.Spec.NextSecrets().File),
			"run 'ichor secrets rotate talos' (or kubernetes, or etcd), and merge the result")
	}
	p.request.Authority, p.request.From, p.request.To = string(rotation.Authority), rotation.From, rotation.To
	return nil
}
