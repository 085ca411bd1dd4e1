// Package snapshots finds and reads a cluster's stored snapshots without an agent. It neither prints
// nor prompts. Its errors are [failure.Error] values without secrets.
package snapshots

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/internal/file/boundedfile"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/schema/plainvalues"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/talos/bundles"
	"ichor.maesh.dev/talos/secretbundle"
)

// Options select a cluster, its snapshots and the keys that decrypt them.
type Options struct {
	// Dir is a checkout of the fleet. Cluster and Backup are optional if it has only one.
	Dir, Cluster, Backup string
	// Roots are the directories of Dir that hold the fleet. Empty means all.
	Roots []string
	// BundleFile and KeyFile override the checkout's secrets bundle and S3 keys.
	BundleFile, KeyFile string
	IdentityFiles       []string
	// BackupRoot holds the backups that are stored in directories.
	BackupRoot string
	// From is an s3:// URL or a directory that overrides the checkout's backup. The others configure its server.
	From, Endpoint, Region, CA, Addressing string
	// File is a local snapshot to use instead of a bucket.
	File string
	// OptionalBackup permits a cluster without a TalosEtcdBackup.
	OptionalBackup bool

	// Notice receives warnings. Progress wraps each download. Both are required.
	Notice   func(string)
	Progress func(name string, size int64, body io.ReadCloser) io.ReadCloser
}

// Source gives access to one cluster's snapshots.
type Source struct {
	Options
	Scrubber   *scrub.Scrubber
	Identities *sealed.Identities
	// Fleet is nil if the options do not need a checkout.
	Fleet  *schema.Fleet
	Bundle *secretbundle.Bundle
	Owner  backup.Owner
	config objectstore.S3Config
	// root and directory replace config for a backup in a directory.
	root, directory string
}

// Load reads the files that the options name. It does not use the network.
func Load(options Options) (*Source, error) {
	s := &Source{Options: options, Scrubber: scrub.New(os.Getenv("AWS_ACCESS_KEY_ID"), os.Getenv("AWS_SECRET_ACCESS_KEY"), os.Getenv("AWS_SESSION_TOKEN"))}
	err := s.load()
	plainvalues.Publish(s.Scrubber, s.Fleet)
	s.Identities.HideIn(s.Scrubber)
	return s, s.Scrub(err)
}

func (s *Source) load() (err error) {
	if s.Identities, err = sealed.LoadIdentities(s.IdentityFiles...); err != nil {
		return failure.New(fmt.Errorf("--age-identity: %w", err), "")
	}
	if s.BundleFile == "" || s.From == "" && s.File == "" {
		s.Fleet, _ = access.LoadFleet(os.DirFS(s.Dir), s.Roots)
	}
	if err := s.loadOwner(); err != nil {
		return err
	}
	if !s.HasDestination() {
		return nil
	}
	return s.loadBucket()
}

// HasDestination reports whether the source is a bucket or a directory.
func (s *Source) HasDestination() bool {
	if s.File != "" {
		return false
	}
	if s.From != "" || !s.OptionalBackup {
		return true
	}
	cluster, err := s.FindCluster()
	return err == nil && slices.ContainsFunc(s.Fleet.Backups, func(b *schema.TalosEtcdBackup) bool { return b.Spec.ClusterRef.Name == cluster.Metadata.Name })
}

// loadOwner decrypts the bundle and derives the backup keys.
func (s *Source) loadOwner() error {
	name, data, want, err := s.readBundle()
	if err != nil {
		return err
	}
	plain, _, err := s.Identities.Open(name, data)
	if err != nil {
		return failure.New(err, "set --age-identity to the key of one of its recipients")
	}
	s.Scrubber.Add(sealed.Scalars(plain)...)
	bundle, err := secretbundle.Load(plain)
	if err != nil {
		return failure.New(fmt.Errorf("%s: %w", name, err), "")
	}
	if s.BundleFile == "" {
		cluster, _ := s.FindCluster()                                        // readBundle has found it.
		bundle, _ = bundles.WithNext(bundle, s.Fleet, cluster, s.Identities) // An unusable one must not stop a restore.
		s.Scrubber.Add(bundle.Scalars()...)
	}
	s.Bundle = bundle
	material := bundle.SealingMaterial()
	if s.Owner, err = backup.NewOwner(material.ClusterID, material.ClusterSecret, material.EncryptionSecret); err != nil {
		return failure.New(fmt.Errorf("%s: %w", name, err), "")
	}
	s.Scrubber.Add(s.Owner.Passphrase.Secret())
	if want != "" && want != s.Owner.ClusterID {
		return failure.Refuse(fmt.Errorf("the secrets bundle %s belongs to cluster %s, but the TalosCluster has spec.id: %s", name, s.Owner.ClusterID, want),
			"restore this cluster's bundle from the Git history, or correct spec.id if the cluster never ran")
	}
	return nil
}

// readBundle returns the bundle's file name, its content and, if known, the expected spec.id.
func (s *Source) readBundle() (name string, data []byte, id string, err error) {
	if s.BundleFile != "" {
		data, err := boundedfile.Read(s.BundleFile)
		if err != nil {
			return "", nil, "", failure.New(fmt.Errorf("--bundle: %w", err), "")
		}
		return s.BundleFile, data, "", nil
	}
	cluster, err := s.FindCluster()
	if err != nil {
		return "", nil, "", err
	}
	name, data, err = s.Fleet.ReadRef(cluster.Source.File, cluster.Spec.Secrets)
	if err != nil {
		return "", nil, "", failure.New(err, "")
	}
	return name, data, cluster.Spec.ID, nil
}

// FindCluster returns the selected cluster of the checkout.
func (s *Source) FindCluster() (*schema.TalosCluster, error) {
	var names []string
	for _, cluster := range s.Fleet.Clusters {
		if cluster.Metadata.Name == s.Cluster || s.Cluster == "" && len(s.Fleet.Clusters) == 1 {
			return cluster, nil
		}
		names = append(names, cluster.Metadata.Name)
	}
	switch {
	case len(names) == 0:
		return nil, failure.New(fmt.Errorf("%s contains no valid TalosCluster", cmp.Or(s.Dir, "this directory")),
			"set --fleet to a checkout, or set --bundle FILE and --from s3://bucket/prefix; run 'ichor validate' to "+
				"find errors")
	case s.Cluster == "":
		return nil, failure.New(fmt.Errorf("%s contains %d clusters: %s", s.Dir, len(names), strings.Join(names, ", ")), "select one with --cluster")
	}
	return nil, failure.New(fmt.Errorf("%s contains no TalosCluster %s; found %s", s.Dir, s.Cluster, strings.Join(names, ", ")), "select one with --cluster")
}

func (s *Source) loadBucket() (err error) {
	if s.From != "" {
		err = s.bucketOfURL()
	} else {
		err = s.bucketOfFleet()
	}
	if err != nil {
		return err
	}
	if s.KeyFile != "" {
		if err := access.UseS3Keys(&s.config, s.KeyFile, s.Identities); err != nil {
			return failure.New(fmt.Errorf("--s3-credentials %s: %w", s.KeyFile, err), "")
		}
	}
	if keys := s.config.Credentials; keys != nil {
		s.Scrubber.Add(keys.AccessKeyID, keys.SecretAccessKey, keys.SessionToken)
	}
	return nil
}

// ParseLocation parses s3://BUCKET/PREFIX, file:///PATH or a path, which it makes absolute.
func ParseLocation(text string) (where objectstore.StoreURL, err error) {
	if where.Folder = text; strings.Contains(text, ":/") && !filepath.IsAbs(text) {
		if where, err = objectstore.ParseStoreURL(text); err != nil {
			return where, fmt.Errorf("%s is not an S3 URL or a directory", text)
		}
	}
	if where.Folder != "" {
		where.Folder, err = filepath.Abs(where.Folder)
	}
	return where, err
}

func (s *Source) bucketOfURL() error {
	where, err := ParseLocation(s.From)
	if err != nil {
		return failure.New(fmt.Errorf("--from %w", err), "use s3://bucket/prefix, or --file for a local snapshot")
	}
	if where.Folder != "" {
		// The index is authenticated with the path below the root, which is usually one name.
		s.root, s.directory = filepath.Dir(where.Folder), filepath.Base(where.Folder)
		if root, err := filepath.Abs(s.BackupRoot); s.BackupRoot != "" && err == nil {
			if below, ok := strings.CutPrefix(where.Folder, root+string(filepath.Separator)); ok {
				s.root, s.directory = root, filepath.ToSlash(below)
			}
		}
		return nil
	}
	s.config = objectstore.S3Config{Endpoint: s.Endpoint, Region: s.Region, Bucket: where.Bucket, Prefix: where.Prefix, Addressing: s.Addressing}
	if s.CA != "" {
		s.config.CA, err = boundedfile.Read(s.CA)
		if err != nil {
			return failure.New(fmt.Errorf("--s3-ca: %w", err), "")
		}
	}
	return nil
}

func (s *Source) bucketOfFleet() error {
	cluster, err := s.FindCluster()
	if err != nil {
		return err
	}
	var found []*schema.TalosEtcdBackup
	var names []string
	for _, b := range s.Fleet.Backups {
		if b.Spec.ClusterRef.Name == cluster.Metadata.Name {
			names = append(names, b.Metadata.Name)
			if s.Backup == "" || s.Backup == b.Metadata.Name {
				found = append(found, b)
			}
		}
	}
	switch {
	case len(names) == 0:
		return failure.New(fmt.Errorf("cluster %s has no TalosEtcdBackup", cluster.Metadata.Name), "add one, or set --from s3://bucket/prefix")
	case len(found) == 0:
		return failure.New(fmt.Errorf("cluster %s has no TalosEtcdBackup %s; found %s", cluster.Metadata.Name, s.Backup, strings.Join(names, ", ")), "select one with --backup")
	case len(found) > 1:
		return failure.New(fmt.Errorf("cluster %s has %d backups: %s", cluster.Metadata.Name, len(names), strings.Join(names, ", ")), "select one with --backup")
	}
	s.Backup = found[0].Metadata.Name
	if s.root, s.directory = s.BackupRoot, found[0].Spec.Destination.Directory; s.directory != "" {
		return nil
	}
	if s.config, err = backup.BucketOf(s.Fleet, found[0], s.Identities); err != nil && s.KeyFile == "" {
		return failure.New(err, "")
	}
	return nil
}

// Destination opens the bucket or directory. The caller must close it.
func (s *Source) Destination(ctx context.Context) (opened *backup.Opened, err error) {
	if s.directory != "" {
		opened, err = backup.OpenDirectory(s.root, s.directory, s.Owner)
	} else {
		opened, err = backup.OpenDestination(ctx, s.config, s.Owner)
	}
	if err != nil {
		return nil, s.Scrub(failure.New(err, ""))
	}
	return opened, nil
}

// Noticef passes a message to Notice, without secrets.
func (s *Source) Noticef(format string, args ...any) {
	s.Notice(s.Scrubber.Text(fmt.Sprintf(format, args...)))
}

// Scrub removes secrets from an error and its hint.
func (s *Source) Scrub(err error) error {
	if err == nil {
		return nil
	}
	if f, ok := errors.AsType[*failure.Error](err); ok {
		return &failure.Error{Err: s.Scrubber.Error(f.Err), Hint: s.Scrubber.Text(f.Hint), Refused: f.Refused}
	}
	return failure.New(s.Scrubber.Error(err), "")
}

// Fail is Scrub, and also marks a corrupt or missing snapshot as a refusal.
func (s *Source) Fail(err error) error {
	if _, classified := errors.AsType[*failure.Error](err); !classified && (corrupt(err) || errors.Is(err, objectstore.ErrNotFound)) {
		err = failure.Refuse(err, "")
	}
	return s.Scrub(err)
}
