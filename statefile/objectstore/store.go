package objectstore

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
)

// MaxObject is the largest object that a [Store] reads or writes, in bytes.
const MaxObject = 16 << 20

// Errors returned by a [Store]. They are wrapped with the action and the object key.
var (
	// ErrNotFound means that the object does not exist.
	ErrNotFound = errors.New("object not found")
	// ErrUnchanged means that the object still has the caller's ETag.
	ErrUnchanged = errors.New("the object has not changed")
	// ErrConflict means that a write condition failed (S3 status 404, 409 or 412). The call wrote
	// nothing unless its request was delivered twice; read back the nonce to find out.
	ErrConflict = errors.New("another writer changed the object first")
	// ErrUnacknowledged means that the response to a write was missing or inconclusive. The write
	// may have been applied, or may be applied later or never. Only reading back its nonce proves
	// success.
	ErrUnacknowledged = errors.New("the store did not acknowledge the write")
	// ErrUnavailable means that the store is temporarily unreachable or rejecting requests.
	ErrUnavailable = errors.New("the store is unreachable")
	// ErrPermission means that the credentials or user may not perform the action.
	ErrPermission = errors.New("the store denied access")
	// ErrTooLarge means that the object exceeds [MaxObject].
	ErrTooLarge = errors.New("the object is larger than 16 MiB")
)

// Object is an object read from a [Store].
type Object struct {
	Key  string
	Data []byte
	// ETag identifies the content: equal content has equal ETags.
	ETag string
	// Modified is when the object was written, by the store's clock.
	Modified time.Time
}

// ObjectInfo is an entry of a listing.
type ObjectInfo struct {
	Key      string
	Size     int64
	Modified time.Time
	// ETag is as in [Object], or empty if the listing omits it.
	ETag string
}

// If is the condition of a write. The zero value is no condition.
type If struct {
	etag   string
	absent bool
}

// IfAbsent returns the condition that the object does not exist (S3: If-None-Match: *).
func IfAbsent() If { return If{absent: true} }

// IfMatch returns the condition that the object has the given ETag (S3: If-Match).
func IfMatch(etag string) If { return If{etag: etag} }

// Absent reports whether the condition requires that the object does not exist.
func (i If) Absent() bool { return i.absent }

// ETag returns the required ETag, if any.
func (i If) ETag() string { return i.etag }

// Store is a flat set of objects with conditional writes. Keys are slash-separated, relative to the
// store's root, and must pass [CheckKey].
//
// Every call has its own timeout in addition to the context's deadline. Within it, reads may be
// retried, but a write only if it had no effect. A truncated read is always an error. Delete is
// unconditional because servers ignore conditions on it, so safety must not depend on it.
type Store interface {
	// Get reads an entire object. If its ETag equals known, Get cheaply returns [ErrUnchanged].
	// Other errors include [ErrNotFound], [ErrUnavailable], [ErrPermission] and [ErrTooLarge].
	Get(ctx context.Context, key, known string) (*Object, error)
	// Put writes a whole object if the condition holds, and returns its new ETag. Errors:
	// [ErrConflict], [ErrUnacknowledged], [ErrPermission], [ErrTooLarge]; any other error means
	// that nothing was written.
	Put(ctx context.Context, key string, data []byte, cond If) (etag string, err error)
	// Delete removes an object. A missing object is not an error.
	Delete(ctx context.Context, key string) error
	// List calls fn, in key order, for every object whose key starts with prefix and is greater
	// than after. If fn returns an error, List stops and returns it.
	List(ctx context.Context, prefix, after string, fn func(ObjectInfo) error) error
	// Location returns the store's address without credentials. It is the same on every host that
	// uses the store.
	Location() string
	// Close releases the store's locks and connections.
	Close() error
}

// CheckKey validates an object key. A key has at most 512 bytes and consists of slash-separated
// segments of letters, digits, '.', '-' and '_'. A segment must not be empty or start with a dot.
func CheckKey(key string) error {
	if len(key) > 512 {
		return fmt.Errorf("the key %.40q… is longer than 512 bytes", key)
	}
	for segment := range strings.SplitSeq(key, "/") {
		if segment == "" || segment[0] == '.' {
			return fmt.Errorf("the key %q has a segment that is empty or starts with a dot", key)
		}
		for _, r := range segment {
			switch {
			case r >= 'a' && r <= 'z', r >= 'A' && r <= 'Z', r >= '0' && r <= '9', r == '.', r == '-', r == '_':
			default:
				return fmt.Errorf("the key %q has a character other than letters, digits, '.', '-', '_' and '/'", key)
			}
		}
	}
	return nil
}
