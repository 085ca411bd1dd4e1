package statefile

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"time"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
)

// Once is the content of audit/once/<digest>.json, which ensures that an operation starts at most
// once. It is created before the operation's first effect and survives the loss or rollback of the
// state.
type Once struct {
	Name   string              `json:"name"`
	Digest string              `json:"digest"`
	At     time.Time           `json:"at"`
	Writer clusterstate.Writer `json:"writer"`
}

// AlreadyBegunError reports that an operation was already started under a different state.
type AlreadyBegunError struct {
	Key string
	// Once records who started the operation and when. It is zero if verification failed.
	Once Once
	// Forged is why the object failed verification, or empty.
	Forged string
}

func (e *AlreadyBegunError) Error() string {
	if e.Forged != "" {
		return fmt.Sprintf("%s exists but cannot be verified (%s), so the operation may have run; check who can "+
			"write to the bucket, and create a new operation",
			e.Key, e.Forged)
	}
	return fmt.Sprintf("the operation was already started at %s by agent %.12s (%s) and runs only once; create a new one", e.Once.At.Format(time.RFC3339),
		e.Once.Writer.ID, e.Key)
}

var sha256Name = regexp.MustCompile(`^[0-9a-f]{64}$`)

func onceKey(cluster, digest string) string {
	return fmt.Sprintf("%s/audit/once/%s.json", cluster, digest)
}

// Begin creates the [Once] record of an operation. It returns nil if the record exists with this
// nonce, whether from this call or an earlier, unacknowledged one, and [*AlreadyBegunError] if a
// different record exists. After any other error the outcome is unknown; retry with the same nonce.
func (c *Cluster) Begin(ctx context.Context, name, digest, nonce string) error {
	leave, err := c.enter(ctx)
	if err != nil {
		return err
	}
	defer leave()
	if !sha256Name.MatchString(digest) || nonce == "" {
		return fmt.Errorf("cannot start operation %.80q of %s: its digest %.80q is not a SHA-256 hash, or it has no nonce", name, c.opts.Name, digest)
	}
	if err := c.ready(ctx); err != nil {
		return err
	}
	key := onceKey(c.opts.Name, digest)
	content, err := json.Marshal(Once{Name: name, Digest: digest, At: c.opts.Clock.Now().UTC(), Writer: c.writer})
	if err != nil {
		return fmt.Errorf("encoding %s: %w", key, err)
	}
	data, err := EncodeRecord(c.opts.Sealer, key, 1, nonce, content)
	if err != nil {
		return err
	}
	// A store that doesn't honour conditions (--single-agent) would write over the object: it is looked for first.
	if _, err := c.store.Get(ctx, key, ""); err == nil {
		return c.begunBy(ctx, key, nonce, objectstore.ErrConflict)
	} else if !errors.Is(err, objectstore.ErrNotFound) {
		return fmt.Errorf("starting operation %s of %s: %w", name, c.opts.Name, err)
	}
	_, err = c.store.Put(ctx, key, data, objectstore.IfAbsent())
	if err == nil {
		return nil
	}
	if !errors.Is(err, objectstore.ErrConflict) && !errors.Is(err, objectstore.ErrUnacknowledged) {
		return fmt.Errorf("starting operation %s of %s: %w", name, c.opts.Name, err)
	}
	return c.begunBy(ctx, key, nonce, err)
}

// begunBy reads whose object stands where one could not be made.
func (c *Cluster) begunBy(ctx context.Context, key, nonce string, cause error) error {
	object, err := c.store.Get(ctx, key, "")
	if err != nil {
		return fmt.Errorf("cannot create %s (%w) or read it: %w", key, cause, err)
	}
	record, err := DecodeRecord(c.opts.Sealer, key, object.Data)
	var forged *StateForgedError
	switch {
	case errors.As(err, &forged):
		return &AlreadyBegunError{Key: key, Forged: forged.Why}
	case err != nil:
		return err
	case record.Nonce == nonce:
		return nil
	}
	begun := &AlreadyBegunError{Key: key}
	if err := json.Unmarshal(record.Content, &begun.Once); err != nil {
		begun.Forged = err.Error()
	}
	return begun
}
