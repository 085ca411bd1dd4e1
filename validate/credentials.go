package validate

import (
	"errors"
	"fmt"

	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/objectstore"
)

const ruleCredentials = "backup-credentials"

// CheckCredentials reports the backup credentials that the identities decrypt but that do not
// parse.
func CheckCredentials(fleet *schema.Fleet, identities *sealed.Identities) []Finding {
	var findings []Finding
	for _, b := range fleet.Backups {
		s3 := b.Spec.Destination.S3
		if s3 == nil || s3.Credentials == nil || identities.Len() == 0 {
			continue
		}
		name, data, err := fleet.ReadRef(b.Source.File, *s3.Credentials)
		if err != nil {
			continue // file-exists reports it.
		}
		if data, _, err = identities.Open(name, data); err == nil {
			_, err = objectstore.ParseS3Credentials(data)
		}
		if err != nil && !errors.Is(err, sealed.ErrOtherRecipients) {
			findings = append(findings, Finding{Rule: ruleCredentials, Severity: Error, Position: b.Source.At("spec.destination.s3.credentials.file"),
				Kind: schema.KindBackup, Name: b.Metadata.Name, Cluster: b.Spec.ClusterRef.Name, Message: fmt.Sprintf("cannot use %s: %s", name, err)})
		}
	}
	return findings
}
