package snapshots

import (
	"context"
	"errors"
	"fmt"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/internal/clustercopy"
	"ichor.maesh.dev/internal/failure"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// CheckFiles opens the copy of the cluster's files and describes it. It returns "" if the selected
// backup keeps none, and an error if the copy is damaged or outdated.
func (s *Source) CheckFiles(ctx context.Context, destination *backup.Opened) (string, error) {
	document := s.selectedBackup()
	if document == nil || !document.Spec.IncludeFiles {
		return "", nil
	}
	hint := "run 'ichor apply' to write it again; an agent does so within an hour"
	if document.Spec.Suspend {
		hint = "remove spec.suspend from " + document.Source.File + ", and apply that commit"
	}
	files, err := destination.Files(ctx, s.Identities)
	if errors.Is(err, statefile.ErrUnavailable) {
		return "", s.Scrub(err)
	}
	if err != nil {
		return "", s.Scrub(failure.Refuse(fmt.Errorf("cannot open the copy of the cluster's files: %w", err), hint))
	}
	evidence, err := destination.FilesEvidence(ctx)
	if err != nil {
		return "", s.Scrub(err)
	}
	freshness, text := evidence.Compare(files.Version())
	if freshness == clustercopy.Outdated {
		return "", failure.Refuse(fmt.Errorf("the copy of the cluster's files, from %s, %s", files.Describe(), text), hint)
	}
	return fmt.Sprintf("The copy of the cluster's files opens too. It is from %s, and %s.", files.Describe(), text), nil
}

// selectedBackup returns nil if the snapshots were not located through a checkout.
func (s *Source) selectedBackup() *schema.TalosEtcdBackup {
	if s.Fleet == nil || s.From != "" || s.File != "" {
		return nil
	}
	cluster, _ := s.FindCluster() // Load has found it.
	for _, b := range s.Fleet.Backups {
		if b.Metadata.Name == s.Backup && b.Spec.ClusterRef.Name == cluster.Metadata.Name {
			return b
		}
	}
	return nil
}
