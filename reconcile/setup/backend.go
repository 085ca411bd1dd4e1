package setup

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"

	"ichor.maesh.dev/internal/file/boundedfile"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/statefile/objectstore"
)

// Backend says where the state is, and how to get in. Its fields are the flags that start with --state.
type Backend struct {
	URL, Credentials, Endpoint, Region, CA, Addressing string
	// Identities are the files of the keys that decrypt the credentials and the fleet's secrets.
	Identities []string
	// Requests, if set, counts the requests to buckets.
	Requests *objectstore.Requests
}

// Purpose is what a backend is opened for.
type Purpose int

// The purposes.
const (
	// ForCommand tolerates a server without conditional writes, because the state may be that of a --single-agent.
	ForCommand Purpose = iota
	// ForProbe does not, so that a probe detects such a server.
	ForProbe
	// ForAgent is like ForProbe, but also creates and locks a directory.
	ForAgent
)

// Open opens the store. Its keys become known to the scrubber.
func (b Backend) Open(ctx context.Context, scrubber *scrub.Scrubber, purpose Purpose) (objectstore.Store, error) {
	if b.URL == "" {
		return nil, failure.New(errors.New("no state backend specified"), "set --state s3://bucket/prefix, or --state file:///path for a trial")
	}
	where, err := objectstore.ParseStoreURL(b.URL)
	if err != nil {
		return nil, failure.New(fmt.Errorf("--state %s: %w", b.URL, err), "use s3://bucket/prefix or file:///path")
	}
	if where.Folder != "" {
		return openFolder(where.Folder, purpose)
	}
	store, err := b.openBucket(ctx, where, scrubber)
	if err == nil && purpose == ForCommand {
		store = objectstore.OptionalConditions(store)
	}
	return store, err
}

func openFolder(dir string, purpose Purpose) (objectstore.Store, error) {
	// A command must not create a directory whose name is mistyped.
	if _, err := os.Stat(dir); err != nil && purpose != ForAgent {
		return nil, failure.New(fmt.Errorf("--state: %w", err), "use the agent's state directory, or create it if no agent has run yet")
	}
	store, err := objectstore.OpenFolder(dir, objectstore.FolderOptions{Agent: purpose == ForAgent})
	if err != nil {
		return nil, failure.New(err, "")
	}
	return store, nil
}

func (b Backend) openBucket(ctx context.Context, where objectstore.StoreURL, scrubber *scrub.Scrubber) (store objectstore.Store, err error) {
	config := objectstore.S3Config{Endpoint: b.Endpoint, Region: b.Region, Bucket: where.Bucket, Prefix: where.Prefix, Addressing: b.Addressing,
		Requests: b.Requests, Use: objectstore.BucketOfState}
	if b.CA != "" {
		config.CA, err = boundedfile.Read(b.CA)
		if err != nil {
			return nil, failure.New(fmt.Errorf("--state-ca: %w", err), "")
		}
	}
	if b.Credentials != "" {
		config.Credentials, err = b.Keys(scrubber)
		if err != nil {
			return nil, err
		}
		if len(config.CA) == 0 {
			config.CA = config.Credentials.CA
		}
	}
	scrubber.Add(os.Getenv("AWS_SECRET_ACCESS_KEY"), os.Getenv("AWS_SESSION_TOKEN"))
	store, err = objectstore.OpenS3(ctx, config)
	if err != nil {
		return nil, failure.New(scrubber.Error(err), "")
	}
	return store, nil
}

// StoreHost returns the host of an S3 backend, or "" for a directory.
func StoreHost(store objectstore.Store) string {
	where, err := url.Parse(store.Location())
	if err != nil || where.Scheme != "s3" {
		return ""
	}
	return where.Host
}
