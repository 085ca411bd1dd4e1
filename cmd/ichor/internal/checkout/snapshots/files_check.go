package snapshots

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/backup/clustercopy"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/objectstore"
)

// CheckFiles opens the copy of the cluster's files and describes it. It returns "" if no backup is
// selected, and an error if either copy is damaged or outdated.
func (s *Source) CheckFiles(ctx context.Context, destination *backup.Opened) (string, error) {
	document := s.selectedBackup()
	if document == nil {
		return "", nil
	}
	exists, err := destination.HasFiles(ctx)
	if err != nil {
		return "", s.Scrub(err)
	}
	if !exists {
		return "The backup has no copy of the cluster's files. The next run of an active backup writes one, if the cluster has a recipients.txt.", nil
	}
	hint := "run 'ichor apply' to write it again; an agent does so within an hour"
	if document.Spec.Suspend {
		hint = "remove spec.suspend from " + document.Source.File + ", and apply that commit"
	}
	files, err := destination.Files(ctx, s.Identities)
	if errors.Is(err, objectstore.ErrUnavailable) {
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
	// A copy and its record may have been put back together, which only the checkout can show.
	if doubt := s.compareWithCheckout(files); doubt != "" {
		text = "may be outdated: " + doubt
	} else if freshness == clustercopy.Current {
		text = "is current as of snapshot " + evidence.NewestSnapshot
	}
	description := fmt.Sprintf("The copy of the cluster's files opens too. It is from %s, and %s.", files.Describe(), text)
	return description, s.Scrub(s.checkSuccessful(ctx, destination, evidence.Record, hint))
}

// compareWithCheckout returns "" if the checkout has the copy's files. A difference is no failure,
// because the checkout may be ahead of the cluster or behind it.
func (s *Source) compareWithCheckout(files *clustercopy.Copy) string {
	own, err := clustercopy.Collect(s.fleetFromRoot(), files.Cluster)
	if err != nil {
		return fmt.Sprintf("it cannot be compared with this checkout: %v", s.Scrub(err))
	}
	differing := files.Differences(own)
	if len(differing) == 0 {
		return ""
	}
	return fmt.Sprintf("it differs from this checkout in %s. If the checkout's files are the applied ones, "+
		"run 'ichor apply' to write the copy again; an agent does so within an hour", plural.List(differing, 10))
}

// fleetFromRoot returns the fleet with paths that start at the root of its repository, as a copy's do.
func (s *Source) fleetFromRoot() *schema.Fleet {
	root, err := filepath.Abs(s.Dir)
	if err != nil {
		return s.Fleet
	}
	for below := "."; root != filepath.Dir(root); root = filepath.Dir(root) {
		if _, err := os.Stat(filepath.Join(root, ".git")); err == nil {
			fleet, _ := schema.Load(os.DirFS(root), []string{filepath.ToSlash(below)})
			return fleet
		}
		below = filepath.Join(filepath.Base(root), below)
	}
	return s.Fleet
}

// checkSuccessful opens the copy of the last successful commit, if the record names one.
func (s *Source) checkSuccessful(ctx context.Context, destination *backup.Opened, record *clustercopy.Record, hint string) error {
	if record == nil || record.Successful.Digest == "" {
		return nil
	}
	files, err := destination.FilesAt(ctx, clustercopy.SuccessfulKey, s.Identities)
	if errors.Is(err, objectstore.ErrUnavailable) {
		return err
	}
	hint += fmt.Sprintf("; if this repository lacks commit %.12s, apply a commit that succeeds", record.Successful.Commit)
	if err != nil {
		return failure.Refuse(fmt.Errorf("cannot open %s: %w", clustercopy.SuccessfulKey, err), hint)
	}
	if files.Digest() != record.Successful.Digest {
		return failure.Refuse(fmt.Errorf("%s is outdated: the last success is %s", clustercopy.SuccessfulKey, record.Successful.Describe()), hint)
	}
	return nil
}

// selectedBackup returns nil if the snapshots were not located through a checkout.
func (s *Source) selectedBackup() *schema.TalosEtcdBackup {
	if s.Fleet == nil || s.From != "" || s.File != "" {
		return nil
	}
	cluster, _ := s.FindCluster() // Load has found it.
	return xslices.First(s.Fleet.Backups, func(b *schema.TalosEtcdBackup) bool {
		return b.Metadata.Name == s.Backup && b.Spec.ClusterRef.Name == cluster.Metadata.Name
	})
}
