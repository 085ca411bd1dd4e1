package reconcile

import "ichor.maesh.dev/internal/secret/sealed"

// LoadIdentities reads age identities or SSH private keys from files, and returns them as a value
// for [Config.Identities]. It reads each file once.
func LoadIdentities(files ...string) (func() (*sealed.Identities, error), error) {
	identities, err := sealed.LoadIdentities(files...)
	if err != nil {
		return nil, err
	}
	return func() (*sealed.Identities, error) { return identities, nil }, nil
}
