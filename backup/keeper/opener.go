package keeper

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/objectstore"
)

// Place is an open destination.
type Place struct {
	*backup.Destination
	// Key changes whenever the destination's settings or credentials change.
	Key   string
	Close func() error
}

// Opener opens a backup's destination without sending a request. Its errors suggest a fix.
// [*Places] implements it.
type Opener interface {
	Open(ctx context.Context, fleet *schema.Fleet, b *schema.TalosEtcdBackup, owner backup.Owner) (*Place, error)
}

// Places opens the destinations that an agent may use.
type Places struct {
	// Identities returns the identities that decrypt files.
	Identities func() (*sealed.Identities, error)
	Scrubber   *scrub.Scrubber
	// StateLocation is the location of the state, which no destination may use.
	StateLocation string
	// Own lists the destinations that may use the agent's own credentials, Keys. If Keys is nil,
	// the AWS SDK's default credential chain is used.
	Own  []objectstore.StoreURL
	Keys *objectstore.S3Credentials
	// Requests, if set, counts S3 requests.
	Requests *objectstore.Requests
	// Root is the directory below which destinations may be. If it is empty, only buckets are allowed.
	Root string
}

// ParseOwn parses the values of --backup-destination.
func ParseOwn(list []string) ([]objectstore.StoreURL, error) {
	var own []objectstore.StoreURL
	for _, text := range list {
		where, err := objectstore.ParseStoreURL(text)
		if err != nil || where.Bucket == "" {
			return nil, fmt.Errorf("the destination %s is not a bucket; use s3://bucket/prefix", text)
		}
		own = append(own, where)
	}
	return own, nil
}

// Open opens a destination.
func (p *Places) Open(ctx context.Context, fleet *schema.Fleet, b *schema.TalosEtcdBackup, owner backup.Owner) (*Place, error) {
	if name := b.Spec.Destination.Directory; name != "" {
		return p.openDirectory(name, owner)
	}
	identities, err := p.Identities()
	if err != nil {
		return nil, &problem{"CredentialsUnreadable", fmt.Errorf("cannot use the age identity: %w", err)}
	}
	config, err := backup.BucketOf(fleet, b, identities)
	identities.HideIn(p.Scrubber)
	if err != nil {
		return nil, &problem{"CredentialsUnreadable", fmt.Errorf("cannot open the destination: %w", err)}
	}
	if config.Credentials == nil {
		if !slices.Contains(p.Own, objectstore.StoreURL{Bucket: config.Bucket, Prefix: strings.Trim(config.Prefix, "/")}) {
			return nil, &problem{"CredentialsUnreadable", fmt.Errorf("the backup has no credentials, and the agent's "+
				"own are not allowed for this destination; set spec.destination.s3.credentials, or start the agent "+
				"with --backup-destination s3://%s/%s", config.Bucket, config.Prefix)}
		}
		config.Credentials = p.Keys
	}
	if c := config.Credentials; c != nil {
		p.Scrubber.Add(c.SecretAccessKey, c.SessionToken)
	}
	config.Requests, config.Use = p.Requests, objectstore.BucketOfBackups
	opened, err := backup.OpenDestination(ctx, config, owner)
	if err != nil {
		return nil, &problem{"DestinationUnusable", err}
	}
	if Within(opened.Location(), p.StateLocation) {
		return nil, &problem{"DestinationUnusable", errors.Join(fmt.Errorf("the destination %s overlaps the agent's "+
			"state, so anyone who can write snapshots could write the state; use another bucket or prefix", backup.DisplayLocation(opened.Location())), opened.Close())}
	}
	return &Place{Destination: opened.Destination, Key: key(config), Close: opened.Close}, nil
}

func (p *Places) openDirectory(name string, owner backup.Owner) (*Place, error) {
	// The whole root must be apart from the state, because a commit can name any path below it.
	if root, err := objectstore.OpenDirectory(p.Root, "."); p.Root != "" && err == nil {
		defer func() { _ = root.Close() }()
		if Within(root.Location(), p.StateLocation) || Within(p.StateLocation, root.Location()) {
			return nil, &problem{"DestinationUnusable", fmt.Errorf("--backup-root %s overlaps the agent's state; use separate directories", p.Root)}
		}
	}
	if p.Root != "" { // OpenDirectory reports a missing root.
		if err := requireDirectory(p.Root, name); err != nil {
			return nil, err
		}
	}
	opened, err := backup.OpenDirectory(p.Root, name, owner)
	if err != nil {
		return nil, &problem{"DestinationUnusable", err}
	}
	return &Place{Destination: opened.Destination, Key: opened.Location(), Close: opened.Close}, nil
}

// Within reports whether location equals other or is below it.
func Within(location, other string) bool {
	return strings.HasPrefix(strings.TrimRight(location, "/")+"/", strings.TrimRight(other, "/")+"/")
}

// key tells two configs apart without holding their keys.
func key(c objectstore.S3Config) string {
	sum := sha256.New()
	for _, part := range []string{c.Endpoint, c.Region, c.Bucket, c.Prefix, c.Addressing, string(c.CA)} {
		fmt.Fprintf(sum, "%d:%s,", len(part), part)
	}
	if k := c.Credentials; k != nil {
		fmt.Fprintf(sum, "%d:%s,%d:%s,%d:%s", len(k.AccessKeyID), k.AccessKeyID, len(k.SecretAccessKey), k.SecretAccessKey, len(k.SessionToken), k.SessionToken)
	}
	return hex.EncodeToString(sum.Sum(nil))
}
