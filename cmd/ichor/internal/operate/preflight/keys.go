package preflight

import (
	"fmt"
	"slices"

	"golang.org/x/crypto/ssh"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/secretbundle"
)

// checkIdentity returns the cluster's secrets, or nil.
func (c *checker) checkIdentity(cluster *schema.TalosCluster) *secretbundle.Bundle {
	if c.Personal && !c.HasIdentity {
		c.report("identity", skipped("none is set; you need one only to read node logs, secrets and backups, and to restore"))
		return nil
	}
	var bundle *secretbundle.Bundle
	identities, err := c.Identities()
	if err == nil {
		bundle, err = reconcile.OpenBundle(c.fleet, cluster, identities)
		access.RedactPatches(c.Scrubber, c.fleet, cluster, identities)
	}
	if err != nil {
		c.report("identity", failed(err, "set --age-identity to a key that the cluster's recipients.txt lists"))
		return nil
	}
	c.report("identity", passed("decrypts the secrets of %s", cluster.Metadata.Name))
	return bundle
}

func (c *checker) checkSigners(cluster string) Result {
	signers, err := c.Signers()
	if err != nil {
		return failed(err, "correct --allowed-signers")
	}
	if c.Personal && signers == nil {
		return skipped("cannot tell who may sign for " + cluster + ", because the agent has that list")
	}
	fix := fmt.Sprintf(`add 'NAME namespaces="ichor-*@%s" PUBLIC-KEY' to the --allowed-signers file`, cluster)
	var rights []operation.Right
	if signers != nil {
		now := c.Clock.Now()
		rights = slices.DeleteFunc(signers.Rights(cluster), func(r operation.Right) bool {
			return !r.Operations && !r.Overrides || now.Before(r.From) || !r.Until.IsZero() && now.After(r.Until)
		})
	}
	// A certificate authority may have certified the user's key.
	mayBeMine := func(r operation.Right) bool {
		return c.SigningKey == nil || r.Authority || r.Fingerprint == ssh.FingerprintSHA256(c.SigningKey)
	}
	switch {
	case len(rights) == 0:
		return warned("no key may sign operations for "+cluster, fix)
	case !slices.ContainsFunc(rights, func(r operation.Right) bool { return r.Overrides }):
		return warned("no key may sign restores or removals for "+cluster, fix)
	case !slices.ContainsFunc(rights, mayBeMine):
		return warned(fmt.Sprintf("your key %s may not sign for %s", ssh.FingerprintSHA256(c.SigningKey), cluster), fix)
	}
	return passed("%s may sign operations for %s", plural.Of(len(rights), "key", "keys"), cluster)
}
