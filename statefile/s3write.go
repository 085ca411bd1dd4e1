package statefile

import (
	"bytes"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"

	"github.com/minio/minio-go/v7"
)

// The spellings of If-Match that a server has accepted. Some Ceph RGW releases need the bare one.
const (
	etagUnknown int32 = iota
	etagQuoted
	etagBare
)

// Put repeats a write only after a response that rules it out: 429, or 412 for an unchanged object.
func (s *s3Store) Put(ctx context.Context, key string, data []byte, cond If) (string, error) {
	if err := CheckKey(key); err != nil {
		return "", err
	}
	if len(data) > MaxObject {
		return "", fmt.Errorf("writing %s: %w", s.name(key), ErrTooLarge)
	}
	if err := ctx.Err(); err != nil {
		return "", fmt.Errorf("did not start writing %s: %w", s.name(key), err)
	}
	if _, err := s.creds.get(ctx); err != nil {
		return "", s.wrap("writing", key, err)
	}
	ctx, cancel, late := oneCall(ctx, s.timeout)
	defer cancel()
	// Without a connection nothing was sent; with one, anything may have been.
	var connected atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }})

	form := s.etagForm.Load()
	etag, err := s.put(ctx, key, data, cond, form)
	if form == etagUnknown && cond.etag != "" {
		form = etagQuoted
		if hasStatus(err, http.StatusPreconditionFailed) {
			if _, readErr := s.getOnce(ctx, key, cond.etag); errors.Is(classifyRead(readErr), ErrUnchanged) {
				form = etagBare
				etag, err = s.put(ctx, key, data, cond, form)
			}
		}
		if err == nil {
			s.etagForm.Store(form)
		}
	}
	switch {
	case err != nil:
		return "", s.wrap("writing", key, classifyWrite(late(err), connected.Load()))
	case etag == "":
		return "", fmt.Errorf("writing %s: %w: %w", s.name(key), errNoETag, ErrUnacknowledged)
	}
	return etag, nil
}

func (s *s3Store) put(ctx context.Context, key string, data []byte, cond If, form int32) (etag string, err error) {
	sums, err := checksumsOf(bytes.NewReader(data))
	if err != nil {
		return "", err
	}
	// The client would drop the condition from a multipart upload, and some servers store chunk
	// signatures as content.
	opts := minio.PutObjectOptions{ContentType: "application/json", DisableMultipart: true, DisableContentSha256: true}
	switch {
	case cond.absent:
		opts.SetMatchETagExcept("*")
	case cond.etag != "":
		opts.SetMatchETag(cond.etag)
		if form == etagBare {
			ctx = context.WithValue(ctx, bareETagKey{}, true)
		}
	}
	err = retryThrottled(ctx, func(ctx context.Context) error {
		info, err := s.core.PutObject(ctx, s.bucket, s.prefix+key, bytes.NewReader(data), int64(len(data)), sums.md5, sums.sha256, opts)
		etag = info.ETag
		return err
	})
	return etag, err
}

// checksums of a request body, encoded for its headers. Buckets with Object Lock require the MD5.
type checksums struct{ md5, sha256 string }

func checksumsOf(content io.Reader) (checksums, error) {
	weak, strong := md5.New(), sha256.New()
	if _, err := io.Copy(io.MultiWriter(weak, strong), content); err != nil {
		return checksums{}, fmt.Errorf("reading the data to upload: %w", err)
	}
	return checksums{base64.StdEncoding.EncodeToString(weak.Sum(nil)), hex.EncodeToString(strong.Sum(nil))}, nil
}
