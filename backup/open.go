package backup

import (
	"context"
	"errors"
	"fmt"

	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/objectstore"
)

// NewOwner derives an Owner from a secrets bundle's cluster.id, cluster.secret and encryption
// secret.
func NewOwner(clusterID, clusterSecret, encryptionSecret string) (Owner, error) {
	passphrase, err := NewPassphrase(clusterID, clusterSecret)
	if err != nil {
		return Owner{}, err
	}
	sealer, err := statefile.NewSealer(clusterID, encryptionSecret, "")
	if err != nil {
		return Owner{}, err
	}
	return Owner{ClusterID: schema.ClusterID(clusterID), Passphrase: passphrase, Sealer: sealer}, nil
}

// BucketOf returns a backup's S3 configuration from its document and the files that it references.
// If the backup has no credentials, the caller chooses them. The identities record decrypted values
// for redaction. Errors name a file but never quote its content.
func BucketOf(fleet *schema.Fleet, b *schema.TalosEtcdBackup, identities *sealed.Identities) (objectstore.S3Config, error) {
	s3 := b.Spec.Destination.S3
	if s3 == nil {
		return objectstore.S3Config{}, fmt.Errorf("backup %s has no destination.s3", b.Metadata.Name)
	}
	config := objectstore.S3Config{Endpoint: s3.Endpoint, Region: s3.Region, Bucket: s3.Bucket, Prefix: s3.Prefix, Addressing: s3.Addressing}
	read := func(ref schema.FileRef) (string, []byte, error) {
		name, data, err := fleet.ReadRef(b.Source.File, ref)
		if err != nil {
			return "", nil, err
		}
		data, _, err = identities.Open(name, data)
		return name, data, err
	}
	if s3.Credentials != nil {
		name, data, err := read(*s3.Credentials)
		if err != nil {
			return objectstore.S3Config{}, fmt.Errorf("the credentials of backup %s: %w", b.Metadata.Name, err)
		}
		if config.Credentials, err = objectstore.ParseS3Credentials(data); err != nil {
			return objectstore.S3Config{}, fmt.Errorf("the credentials of backup %s: %s: %w", b.Metadata.Name, name, err)
		}
		config.CA = config.Credentials.CA
	}
	if s3.CA != nil {
		_, data, err := read(*s3.CA)
		if err != nil {
			return objectstore.S3Config{}, fmt.Errorf("the CA of backup %s: %w", b.Metadata.Name, err)
		}
		config.CA = data
	}
	return config, nil
}

// Opened is a Destination that owns its connections or files and must be closed.
type Opened struct {
	*Destination
	store objectstore.Store
}

// Close closes the connections.
func (o *Opened) Close() error { return o.store.Close() }

// OpenDestination opens a destination without sending a request.
func OpenDestination(ctx context.Context, config objectstore.S3Config, owner Owner) (*Opened, error) {
	if owner.ClusterID == "" {
		return nil, errors.New("cannot open a backup destination without the cluster's secrets bundle")
	}
	bucket, err := objectstore.OpenBucket(ctx, config)
	if err != nil {
		return nil, fmt.Errorf("opening the backup bucket: %w", err)
	}
	return &Opened{NewDestination(bucket, config.Prefix, owner), bucket}, nil
}

// OpenDirectory opens the destination.directory name below the root that the operator allows. The name
// takes the place of a bucket's prefix, so a copy of the files under that prefix is the same destination.
func OpenDirectory(root, name string, owner Owner) (*Opened, error) {
	if root == "" {
		return nil, fmt.Errorf("the backup directory %s needs a root; set --backup-root DIR, or run 'ichor config set backup-root DIR'; restart an agent that is running", name)
	}
	directory, err := objectstore.OpenDirectory(root, name)
	if err != nil {
		return nil, fmt.Errorf("cannot use the backup directory: %w; check that --backup-root is correct and mounted", err)
	}
	return &Opened{NewDestination(directory, name, owner), directory}, nil
}
