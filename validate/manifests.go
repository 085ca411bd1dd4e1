package validate

import (
	"fmt"
	"slices"

	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/schema/initialmanifest"
)

const ruleInitialManifests = "initial-manifests"

// checkManifests checks the initial manifests that are in plaintext, or that the identities decrypt.
func checkManifests(fleet *schema.Fleet, identities *sealed.Identities) (findings []Finding) {
	for _, c := range fleet.Clusters {
		report := func(at schema.Position, message string, tolerated bool) {
			findings = append(findings, Finding{Rule: ruleInitialManifests, Severity: Error, Position: at,
				Kind: schema.KindCluster, Name: c.Metadata.Name, Cluster: c.Metadata.Name, Message: message, tolerated: tolerated})
		}
		set := initialmanifest.Load(fleet, c, identities)
		for _, problem := range slices.Concat(set.Problems, set.Exposed) {
			report(problem.At, problem.Message, problem.Tolerated)
		}
		for _, err := range set.Closed {
			if !sealed.LacksIdentity(err) {
				report(c.Source.At("spec.initialManifests"), fmt.Sprintf("%s; write it again with 'ichor manifests add'", err), false)
			}
		}
	}
	return findings
}

// CheckEncryptedManifests reports the mistakes in initial manifests that [Engine.Check] cannot
// find, because it decrypts nothing.
func CheckEncryptedManifests(fleet *schema.Fleet, identities *sealed.Identities) []Finding {
	if identities.Len() == 0 {
		return nil
	}
	known := checkManifests(fleet, nil)
	return slices.DeleteFunc(checkManifests(fleet, identities), func(f Finding) bool {
		return slices.ContainsFunc(known, func(k Finding) bool { return k.Position == f.Position && k.Cluster == f.Cluster })
	})
}
