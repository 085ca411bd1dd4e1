package objectstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"golang.org/x/sync/errgroup"

	"ichor.maesh.dev/statefile/partsums"
)

// Sizes and times of large objects.
const (
	// partsAtOnce is how many parts of an object are sent concurrently.
	partsAtOnce = 4
	// partTimeout limits a request that has the link to itself: a part needs about 75 KB/s.
	partTimeout = 15 * time.Minute
	// uploadAttempts is how often each request is made while the store is only unavailable.
	uploadAttempts = 4
	// digestMetadata is the metadata in which the SHA-256 (hex) of an uploaded object stands.
	digestMetadata = "sha256"
)

// ErrLocked means that Object Lock prevents deleting the object for now, or that a bucket lock
// prevents deleting or replacing it.
var ErrLocked = errors.New("the object is locked")

// Bucket extends a [Store] with support for objects of any size.
type Bucket struct {
	Store
	s3 *s3Store
	// part is how much goes up in one request, in bytes.
	part int64
}

// OpenBucket returns a Bucket without sending a request.
func OpenBucket(ctx context.Context, config S3Config) (*Bucket, error) {
	store, err := OpenS3(ctx, config)
	if err != nil {
		return nil, err
	}
	return &Bucket{Store: store, s3: store.(*s3Store), part: partsums.PartSize}, nil
}

// ProbeConditions returns [ErrNoConditions] if the bucket ignores or rejects conditional writes,
// and [ErrPermission] if it cannot be written. The first call creates and deletes the object key.
func (b *Bucket) ProbeConditions(ctx context.Context, key string) error {
	if b.s3.conditional.Load() == nil {
		defer func() { _ = b.Delete(ctx, key) }() // The permission to delete is optional.
	}
	return b.s3.probeConditions(ctx, key)
}

func (b *Bucket) lacksConditions(ctx context.Context) bool {
	return errors.Is(b.s3.probeConditions(ctx, bucketProbeKey), ErrNoConditions)
}

// Stat holds the attributes of an object.
type Stat struct {
	Size     int64
	ETag     string
	Modified time.Time
	// Metadata is the object's user metadata, with lowercase keys.
	Metadata map[string]string
}

// Stat returns the attributes of an object. Errors include [ErrNotFound], [ErrUnavailable] and
// [ErrPermission].
func (b *Bucket) Stat(ctx context.Context, key string) (Stat, error) {
	var found Stat
	err := b.s3.read(ctx, "checking", key, func(ctx context.Context) error {
		info, err := b.s3.client.StatObject(ctx, b.s3.bucket, b.s3.prefix+key, minio.StatObjectOptions{})
		if err != nil {
			return headError(err)
		}
		if info.Size < 0 { // then nothing could tell a whole object from a part of one
			return errors.New("the store did not report the object's size")
		}
		found = Stat{Size: info.Size, ETag: info.ETag, Modified: info.LastModified, Metadata: map[string]string{}}
		for name, value := range info.UserMetadata {
			found.Metadata[strings.ToLower(name)] = value
		}
		return nil
	})
	return found, err
}

// headError: the answer to a HEAD has no body, so the client makes S3's error up from the status. That an object isn't there is
// believed all the same here: nothing is deleted or made for it.
func headError(err error) error {
	if response := answer(err); response != nil && response.StatusCode == http.StatusNotFound && response.Code == minio.NoSuchKey {
		return ErrNotFound
	}
	return err
}

// Upload atomically stores an object under an unused key, then verifies its size. Unanswered
// requests are retried, and an existing object with identical content counts as success. Metadata
// keys must be lowercase. The first upload probes the bucket, and leaves ichor-probe.json there.
//
// It returns [ErrConflict] if a different object exists, and may return [ErrUnavailable],
// [ErrUnacknowledged], [ErrPermission] or an error from reading content.
func (b *Bucket) Upload(ctx context.Context, key string, content *io.SectionReader, metadata map[string]string) (Stat, error) {
	if err := CheckKey(key); err != nil {
		return Stat{}, err
	}
	sums, err := partsums.Of(content, b.part)
	if err != nil {
		return Stat{}, err
	}
	all := map[string]string{digestMetadata: sums.SHA256}
	maps.Copy(all, metadata)
	send := b.uploadParts
	if len(sums.MD5s) == 1 {
		send = b.uploadOne
	}
	// Check first, because the store may ignore the condition.
	if _, err = b.Stat(ctx, key); err != nil {
		err = send(ctx, key, content, sums, all)
	}
	mayExist := errors.Is(err, ErrConflict) || errors.Is(err, ErrUnacknowledged) || errors.Is(err, ErrLocked)
	if err != nil && !mayExist {
		return Stat{}, err
	}
	stat, statErr := b.Stat(ctx, key)
	switch {
	case statErr != nil && err != nil:
		return Stat{}, err
	case statErr != nil:
		return Stat{}, fmt.Errorf("the upload was acknowledged, but cannot be verified: %w", statErr)
	case stat.Size != content.Size() || stat.Metadata[digestMetadata] != sums.SHA256:
		return Stat{}, fmt.Errorf("uploading %s: found a different object of %d bytes instead of the %d bytes that "+
			"were sent: %w",
			b.s3.name(key), stat.Size, content.Size(), ErrConflict)
	}
	return stat, nil
}

// uploadOne sends the object in one conditional request. It may be sent again: it is the same object, and only where there is none.
func (b *Bucket) uploadOne(ctx context.Context, key string, content *io.SectionReader, sums partsums.Sums, metadata map[string]string) error {
	opts := minio.PutObjectOptions{ContentType: "application/octet-stream", UserMetadata: metadata, DisableMultipart: true, DisableContentSha256: true}
	return b.create(ctx, key, opts, func(ctx context.Context, opts minio.PutObjectOptions) error {
		_, err := b.s3.core.PutObject(ctx, b.s3.bucket, b.s3.prefix+key, io.NewSectionReader(content, 0, content.Size()), content.Size(),
			sums.MD5s[0], sums.SHA256, opts)
		return err
	})
}

// uploadParts sends the parts concurrently, then creates the object with one conditional request.
func (b *Bucket) uploadParts(ctx context.Context, key string, content *io.SectionReader, sums partsums.Sums, metadata map[string]string) (err error) {
	name := b.s3.prefix + key
	var id string
	err = b.attempt(ctx, key, partTimeout, func(ctx context.Context) error {
		var err error
		id, err = b.s3.core.NewMultipartUpload(ctx, b.s3.bucket, name, minio.PutObjectOptions{ContentType: "application/octet-stream", UserMetadata: metadata})
		return err
	})
	if err != nil {
		return err
	}
	defer func() {
		if err != nil { // what was sent would be kept, and paid for, where nobody sees it
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), b.s3.timeout)
			defer cancel()
			_ = b.s3.core.AbortMultipartUpload(ctx, b.s3.bucket, name, id)
		}
	}()
	parts := make([]minio.CompletePart, len(sums.MD5s))
	// Concurrent parts share the link, so each gets more time.
	atOnce := min(partsAtOnce, len(parts))
	group, sending := errgroup.WithContext(ctx)
	group.SetLimit(atOnce)
	for n, sum := range sums.MD5s {
		if sending.Err() != nil {
			break
		}
		offset := int64(n) * b.part
		size := min(b.part, content.Size()-offset)
		group.Go(func() error {
			return b.attempt(sending, key, time.Duration(atOnce)*partTimeout, func(ctx context.Context) error {
				done, err := b.s3.core.PutObjectPart(ctx, b.s3.bucket, name, id, n+1, io.NewSectionReader(content, offset, size), size,
					minio.PutObjectPartOptions{Md5Base64: sum, DisableContentSha256: true})
				parts[n] = minio.CompletePart{PartNumber: n + 1, ETag: done.ETag}
				return err
			})
		})
	}
	if err := cmp.Or(group.Wait(), ctx.Err()); err != nil {
		return err
	}
	return b.create(ctx, key, minio.PutObjectOptions{}, func(ctx context.Context, opts minio.PutObjectOptions) error {
		_, err := b.s3.core.CompleteMultipartUpload(ctx, b.s3.bucket, name, id, parts, opts)
		return err
	})
}

// create sends the request that makes an object appear, with If-None-Match unless the store lacks conditions.
func (b *Bucket) create(ctx context.Context, key string, opts minio.PutObjectOptions, call func(context.Context, minio.PutObjectOptions) error) error {
	send := func(opts minio.PutObjectOptions) error {
		return b.attempt(ctx, key, partTimeout, func(ctx context.Context) error { return call(ctx, opts) })
	}
	if !b.lacksConditions(ctx) {
		ifAbsent := opts
		ifAbsent.SetMatchETagExcept("*")
		// The probe may have had no result, and does not cover multipart uploads.
		if err := send(ifAbsent); !errors.Is(err, ErrNoConditions) {
			return err
		}
	}
	return send(opts)
}

// attempt makes one request of an upload, again while the store is unavailable or gives no answer.
func (b *Bucket) attempt(ctx context.Context, key string, timeout time.Duration, call func(context.Context) error) error {
	if _, err := b.s3.creds.get(ctx); err != nil {
		return b.s3.wrap("uploading", key, err)
	}
	err := retryOn(ctx, uploadAttempts, func() error {
		var connected atomic.Bool
		limited, cancel, late := oneCall(httptrace.WithClientTrace(ctx,
			&httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}), timeout)
		defer cancel()
		if err := late(retryThrottled(limited, call)); err != nil {
			return classifyWrite(err, connected.Load())
		}
		return nil
	}, ErrUnavailable, ErrUnacknowledged)
	if err != nil {
		return b.s3.wrap("uploading", key, err)
	}
	return nil
}

// Remove deletes an object if it exists. If Object Lock protects it, the error wraps [ErrLocked]
// and includes the retention date.
func (b *Bucket) Remove(ctx context.Context, key string) error {
	if err := b.locked(ctx, key); err != nil {
		return err
	}
	return b.Delete(ctx, key)
}

// locked asks first, because deleting a locked object would hide it all the same: a versioned bucket puts a marker over it. Keys that may
// not see locks (s3:GetObjectRetention, s3:GetObjectLegalHold) see none, and the store itself refuses to delete what is locked for good.
func (b *Bucket) locked(ctx context.Context, key string) error {
	return b.s3.read(ctx, "reading the lock of", key, func(ctx context.Context) error {
		info, err := b.s3.client.StatObject(ctx, b.s3.bucket, b.s3.prefix+key, minio.StatObjectOptions{})
		if err != nil {
			if response := answer(err); response != nil && (response.StatusCode == http.StatusNotFound || isDenied(response)) {
				return nil
			}
			return err
		}
		if strings.EqualFold(info.Metadata.Get("X-Amz-Object-Lock-Legal-Hold"), "ON") {
			return fmt.Errorf("%w by a legal hold", ErrLocked)
		}
		until, err := time.Parse(time.RFC3339, info.Metadata.Get("X-Amz-Object-Lock-Retain-Until-Date"))
		if err == nil && until.After(time.Now()) {
			return fmt.Errorf("%w until %s", ErrLocked, until.UTC().Format(time.RFC3339))
		}
		return nil
	})
}
