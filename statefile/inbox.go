package statefile

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/internal/helper/parallel"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/statefile/objectstore"
)

const (
	// inboxMost bounds the files that are read of an inbox: who can write the bucket must not keep the agent busy with it.
	inboxMost = 500
	// inboxListed bounds a listing to a hundred pages, which is over five years of hourly operations.
	inboxListed = 100_000
	// inboxLargest bounds a file that is read, and a signature, in bytes: all of an inbox is in memory at once. Operations have a smaller
	// bound of their own, with its reason.
	inboxLargest = 64 << 10
)

// ErrInInbox means that the inbox has different content under the same name.
var ErrInInbox = errors.New("the inbox has a different operation with that name")

// InboxFile is an operation submitted through the inbox instead of Git.
type InboxFile struct {
	// Name is the file name without .yaml, and Key is the full object key.
	Name, Key string
	// Data is the file's content. Signature is its detached signature, if any.
	Data, Signature []byte
	// Modified is when the file was submitted, by the store's clock.
	Modified time.Time
	// Problem is set if the file could not be read.
	Problem string
}

func inboxPrefix(cluster string) string { return cluster + "/inbox/" }

// InboxKey returns the key of an operation in a cluster's inbox. The key of its signature adds the
// suffix .sig.
func InboxKey(cluster, name string) string { return inboxPrefix(cluster) + name + ".yaml" }

// PutInbox writes an operation and its signature to a cluster's inbox and notifies the agent. The
// signature is written first, so a reader that sees the file sees both. Resubmitting identical
// content succeeds; different content returns [ErrInInbox] and replaces nothing. If the error is
// [ErrNotRung], the operation was stored.
func PutInbox(ctx context.Context, store objectstore.Store, cluster, name string, data, signature []byte) error {
	if !clusterName.MatchString(cluster) || !clusterName.MatchString(name) {
		return fmt.Errorf("cannot add operation %.80q of cluster %.80q to the inbox: both names must be RFC 1123 labels", name, cluster)
	}
	key := InboxKey(cluster, name)
	if _, err := store.Get(ctx, key, ""); err != nil {
		if err := putOnce(ctx, store, key+".sig", signature); err != nil {
			return err
		}
	}
	if err := putOnce(ctx, store, key, data); err != nil {
		return err
	}
	return ring(ctx, store, cluster)
}

// putOnce creates an object. That it is there with the same bytes is as good.
func putOnce(ctx context.Context, store objectstore.Store, key string, data []byte) error {
	_, err := store.Put(ctx, key, data, objectstore.IfAbsent())
	if !errors.Is(err, objectstore.ErrConflict) && !errors.Is(err, objectstore.ErrUnacknowledged) {
		if err != nil {
			return fmt.Errorf("adding %s to the inbox: %w", key, err)
		}
		return nil
	}
	object, readErr := store.Get(ctx, key, "")
	switch {
	case readErr != nil:
		return fmt.Errorf("adding %s to the inbox: %w (reading it back: %w)", key, err, readErr)
	case !bytes.Equal(object.Data, data):
		return fmt.Errorf("%s: %w", key, ErrInInbox)
	}
	return nil
}

// Inbox is a listing of a cluster's inbox.
type Inbox struct {
	// Files are sorted by key, and have no content. A signature without a file is ignored.
	Files []InboxFile

	store objectstore.Store
	// sizes has every object of the listing.
	sizes map[string]int64
	// truncated is set if the listing has reached its bound.
	truncated bool
}

// ListInbox lists a cluster's inbox, and reads no file.
func ListInbox(ctx context.Context, store objectstore.Store, cluster string) (*Inbox, error) {
	inbox := &Inbox{store: store, sizes: map[string]int64{}}
	err := store.List(ctx, inboxPrefix(cluster), "", func(info objectstore.ObjectInfo) error {
		if len(inbox.sizes) == inboxListed {
			inbox.truncated = true
			return objectstore.ErrEnough
		}
		inbox.sizes[info.Key] = info.Size
		name, isFile := strings.CutSuffix(strings.TrimPrefix(info.Key, inboxPrefix(cluster)), ".yaml")
		if isFile && !strings.Contains(name, "/") {
			inbox.Files = append(inbox.Files, InboxFile{Name: name, Key: info.Key, Modified: info.Modified})
		}
		return nil
	})
	if err != nil && !errors.Is(err, objectstore.ErrEnough) {
		return nil, fmt.Errorf("listing the inbox of %s: %w", cluster, err)
	}
	return inbox, nil
}

// Has reports whether the listing has an object.
func (i *Inbox) Has(key string) bool {
	_, listed := i.sizes[key]
	return listed
}

// Read returns the 500 newest of the wanted files, sorted by key, and reports whether there are more.
func (i *Inbox) Read(ctx context.Context, wanted func(InboxFile) bool) (files []InboxFile, more bool, err error) {
	files = xslices.Filter(i.Files, wanted)
	more = i.truncated || len(files) > inboxMost
	if len(files) > inboxMost {
		slices.SortStableFunc(files, func(a, b InboxFile) int { return b.Modified.Compare(a.Modified) })
		files = files[:inboxMost]
		slices.SortFunc(files, func(a, b InboxFile) int { return strings.Compare(a.Key, b.Key) })
	}
	files, err = i.fill(ctx, files)
	return files, more, err
}

// fill returns some listed files with their content, and leaves out those that are gone. A signature
// is written before its file is listed, so both can be read at once.
func (i *Inbox) fill(ctx context.Context, files []InboxFile) (found []InboxFile, err error) {
	var keys []string
	for _, file := range files {
		keys = append(keys, file.Key, file.Key+".sig")
	}
	objects, err := parallel.Map(ctx, objectstore.AtOnce, keys, i.readSmall)
	if err != nil {
		return nil, fmt.Errorf("reading the inbox: %w", err)
	}
	for n, file := range files {
		if content, signature := objects[2*n], objects[2*n+1]; !content.missing {
			found = append(found, file.with(content, signature))
		}
	}
	return found, nil
}

// ReadInbox lists a cluster's inbox, and reads the files that were submitted after a time.
// Nothing deletes old files, so they must not delay new ones.
func ReadInbox(ctx context.Context, store objectstore.Store, cluster string, after time.Time) (files []InboxFile, more bool, err error) {
	inbox, err := ListInbox(ctx, store, cluster)
	if err != nil {
		return nil, false, err
	}
	return inbox.Read(ctx, func(file InboxFile) bool { return file.Modified.After(after) })
}

// inboxObject is the result of reading a file or a signature.
type inboxObject struct {
	// Object is nil if it is missing, or if its size exceeds inboxLargest.
	*objectstore.Object
	missing bool
	size    int64
}

func (f InboxFile) with(content, signature inboxObject) InboxFile {
	if content.Object == nil {
		f.Problem = fmt.Sprintf("it has %d bytes; the limit is %d", content.size, inboxLargest)
		return f
	}
	f.Data, f.Modified = content.Data, content.Modified
	switch {
	case signature.missing:
	case signature.Object == nil:
		f.Problem = fmt.Sprintf("its signature has %d bytes; the limit is %d", signature.size, inboxLargest)
	default:
		f.Signature = signature.Data
	}
	return f
}

// readSmall reads an object, unless the listing shows that it is too large.
func (i *Inbox) readSmall(ctx context.Context, key string) (inboxObject, error) {
	if listed := i.sizes[key]; listed > inboxLargest {
		return inboxObject{size: listed}, nil
	}
	object, err := i.store.Get(ctx, key, "")
	switch {
	case errors.Is(err, objectstore.ErrNotFound):
		return inboxObject{missing: true}, nil
	case errors.Is(err, objectstore.ErrTooLarge): // It was replaced after the listing.
		return inboxObject{size: objectstore.MaxObject + 1}, nil
	case err != nil:
		return inboxObject{}, err
	case len(object.Data) > inboxLargest:
		return inboxObject{size: int64(len(object.Data))}, nil
	}
	return inboxObject{Object: object, size: int64(len(object.Data))}, nil
}
