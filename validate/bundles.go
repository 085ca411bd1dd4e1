package validate

import (
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/bundles"
	"ichor.maesh.dev/talos/secretbundle"
)

// CheckBundles reports the clusters of old, which may be nil, whose secrets bundle gets another
// fingerprint. It skips a bundle that cannot be opened on either side.
func CheckBundles(old, proposed *schema.Fleet, identities *sealed.Identities, history History) []Finding {
	if old == nil || identities.Len() == 0 {
		return nil
	}
	var findings []Finding
	for _, cluster := range proposed.Clusters {
		name := cluster.Metadata.Name
		was, known := bundleFingerprint(old, name, identities)
		if !known {
			continue
		}
		is, known := bundleFingerprint(proposed, name, identities)
		if !known || is == was {
			continue
		}
		f := Finding{Rule: RuleConfig, Severity: Error, Position: cluster.Source.At("spec.secrets.file"),
			Kind: schema.KindCluster, Name: name, Cluster: name, Message: secretbundle.ErrReplaced.Error()}
		for earlier := range history.fleets(cluster.Source.File) {
			if then, _ := bundleFingerprint(earlier, name, identities); then == is {
				f.Severity = Warning
				f.Message = "this restores an earlier secrets bundle, and is applied only if the cluster's state belongs to it"
				break
			}
		}
		findings = append(findings, f)
	}
	return findings
}

func bundleFingerprint(fleet *schema.Fleet, name string, identities *sealed.Identities) (fingerprint string, known bool) {
	cluster := fleet.Cluster(name)
	if cluster == nil {
		return "", false
	}
	bundle, err := bundles.Open(fleet, cluster, identities)
	if err != nil {
		return "", false
	}
	return bundle.Fingerprint(), true
}
