package bundles

import (
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/secretbundle"
)

// Authorities returns the bundle's CAs, by the names of [secretbundle.Bundle.CAs].
func Authorities(b *secretbundle.Bundle) clusterstate.Authorities {
	fingerprints, all := b.CAs(), clusterstate.Authorities{}
	for name, certificate := range b.CACertificates() {
		all[name] = clusterstate.Authority{SHA256: fingerprints[name], NotBefore: certificate.NotBefore.UTC(), NotAfter: certificate.NotAfter.UTC()}
	}
	return all
}
