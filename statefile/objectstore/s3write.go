package objectstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"

	"github.com/minio/minio-go/v7"

	"ichor.maesh.dev/statefile/partsums"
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
	if cond == (If{}) && s.pacer.needed.Load() {
		if err := s.awaitGap(ctx, key); err != nil {
			return "", err
		}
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
	if err != nil {
		err = classifyWrite(late(err), connected.Load())
	}
	if err == nil || errors.Is(err, ErrUnacknowledged) {
		s.pacer.wrote(key)
	}
	switch {
	case err != nil:
		return "", s.wrap("writing", key, err)
	case etag == "":
		return "", fmt.Errorf("writing %s: %w: %w", s.name(key), errNoETag, ErrUnacknowledged)
	}
	return etag, nil
}

func (s *s3Store) put(ctx context.Context, key string, data []byte, cond If, form int32) (etag string, err error) {
	sums := partsums.OfBytes(data)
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
		info, err := s.core.PutObject(ctx, s.bucket, s.prefix+key, bytes.NewReader(data), int64(len(data)), sums.MD5s[0], sums.SHA256, opts)
		etag = info.ETag
		return err
	})
	return etag, err
}

// probeConditions returns [ErrNoConditions] if the store's conditions do not work. It probes with
// the object key until it has a result.
func (s *s3Store) probeConditions(ctx context.Context, key string) error {
	if s.conditional.Load() == nil {
		p := &probe{store: s, key: key, result: &ProbeResult{}}
		err := p.conditions(ctx)
		if p.refusal != nil {
			return p.refusal
		}
		if err != nil {
			return err
		}
		s.conditional.Store(&p.result.Conditional)
	}
	if !*s.conditional.Load() {
		return ErrNoConditions
	}
	return nil
}

func (s *s3Store) lacksConditions(ctx context.Context) bool {
	return errors.Is(s.probeConditions(ctx, probeKey), ErrNoConditions)
}
