package objectstore

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"

	"ichor.maesh.dev/internal/helper/retry"
	"ichor.maesh.dev/internal/network/s3server"
	"ichor.maesh.dev/statefile/internal/s3http"
)

// Defaults of a bucket's store.
const (
	defaultS3Timeout = 10 * time.Second
	readAttempts     = 3
	ListPageSize     = 1000
	readBackoff      = 150 * time.Millisecond
)

// S3Config specifies the location of a bucket and how to access it.
type S3Config struct {
	// Endpoint is a URL such as https://s3.example.com. It defaults to AWS_ENDPOINT_URL_S3, then
	// AWS_ENDPOINT_URL, then AWS S3.
	Endpoint string
	// Region defaults to AWS_REGION, then AWS_DEFAULT_REGION. Without either, it is discovered on
	// AWS and is us-east-1 elsewhere.
	Region string
	Bucket string
	// Prefix is prepended to every key. Leading and trailing slashes are optional.
	Prefix string
	// Credentials, if set, replace the AWS SDK's default credential chain.
	Credentials *S3Credentials
	// CA holds PEM certificates to trust in addition to the system roots.
	CA []byte
	// Addressing is auto, path or host; empty is auto.
	Addressing string
	// Requests, if set, counts requests under the purpose Use: [BucketOfState] or
	// [BucketOfBackups].
	Requests *Requests
	Use      string
	// Timeout bounds each call, and each page of a listing; zero is 10 s.
	Timeout time.Duration
	// WriteGap separates the writes of one key if conditions are emulated; zero is 1 s.
	WriteGap time.Duration
}

type s3Store struct {
	client   *minio.Client
	core     minio.Core
	creds    *s3Keys
	bucket   string
	prefix   string // "" or "a/b/"
	location string
	timeout  time.Duration
	dates    *s3http.Dates
	close    func()
	etagForm atomic.Int32
	pacer    *pacer
	// conditional caches the result of probeConditions.
	conditional atomic.Pointer[bool]
}

// OpenS3 returns a store backed by a bucket, without sending a request.
func OpenS3(_ context.Context, config S3Config) (Store, error) {
	transport, err := s3Transport(config.CA)
	if err != nil {
		return nil, err
	}
	store, err := openS3(config, transport)
	if err != nil {
		return nil, err
	}
	store.close = transport.CloseIdleConnections
	return store, nil
}

// openS3 is OpenS3 over a transport.
func openS3(config S3Config, transport http.RoundTripper) (*s3Store, error) {
	if config.Bucket == "" {
		return nil, errors.New("the S3 location has no bucket; use s3://bucket/prefix")
	}
	endpoint, err := s3Endpoint(config.Endpoint)
	if err != nil {
		return nil, err
	}
	lookup, err := s3server.ParseAddressing(config.Addressing)
	if err != nil {
		return nil, err
	}
	prefix := strings.Trim(config.Prefix, "/")
	if prefix != "" {
		if err := CheckKey(prefix); err != nil {
			return nil, fmt.Errorf("invalid prefix in bucket %s: %w", config.Bucket, err)
		}
		prefix += "/"
	}
	keys, err := newS3Keys(config.Credentials, endpoint, config.Region)
	if err != nil {
		return nil, err
	}
	clock := &s3http.Dates{Through: config.Requests.through(s3http.Answers{Through: transport}, config.Use)}
	client, err := minio.New(endpoint.Host, &minio.Options{
		Creds: keys.minio, Secure: endpoint.Scheme == "https", Transport: quirkTransport{clock, keys},
		Region: s3Region(config.Region, endpoint), BucketLookup: lookup,
		// A write is sent once: a second try could succeed where the first one had, and look like someone else's.
		MaxRetries: 1,
	})
	if err != nil {
		return nil, fmt.Errorf("opening the bucket %s at %s: %w", config.Bucket, endpoint.Host, err)
	}
	store := &s3Store{
		client: client, core: minio.Core{Client: client}, creds: keys, bucket: config.Bucket, prefix: prefix,
		location: "s3://" + strings.ToLower(endpoint.Host) + "/" + config.Bucket + "/" + strings.TrimSuffix(prefix, "/"),
		timeout:  config.Timeout, dates: clock, close: func() {}, pacer: newPacer(cmp.Or(config.WriteGap, defaultWriteGap)),
	}
	if store.timeout <= 0 {
		store.timeout = defaultS3Timeout
	}
	return store, nil
}

func (s *s3Store) Location() string { return s.location }

// Skew is how far this machine's clock was ahead of the bucket's server when that last answered; zero before.
func (s *s3Store) Skew() time.Duration { return s.dates.Skew() }

func (s *s3Store) Close() error {
	s.close()
	return nil
}

func (s *s3Store) Get(ctx context.Context, key, known string) (*Object, error) {
	var object *Object
	err := s.read(ctx, "reading", key, func(ctx context.Context) error {
		var err error
		object, err = s.getOnce(ctx, key, known)
		return err
	})
	if err != nil {
		return nil, err
	}
	return object, nil
}

func (s *s3Store) getOnce(ctx context.Context, key, known string) (*Object, error) {
	var opts minio.GetObjectOptions
	if known != "" {
		if err := opts.SetMatchETagExcept(known); err != nil {
			return nil, err
		}
	}
	body, info, _, err := s.core.GetObject(ctx, s.bucket, s.prefix+key, opts)
	if err != nil {
		return nil, err
	}
	defer func() { _ = body.Close() }()
	if info.Size > MaxObject {
		return nil, ErrTooLarge
	}
	data, err := io.ReadAll(io.LimitReader(body, MaxObject+1))
	switch {
	case err != nil:
		return nil, err
	case len(data) > MaxObject:
		return nil, ErrTooLarge
	case info.Size >= 0 && int64(len(data)) != info.Size:
		return nil, fmt.Errorf("read only %d of %d bytes: %w", len(data), info.Size, io.ErrUnexpectedEOF)
	case info.ETag == "" && len(data) == 0 && s.unlisted(ctx, key): // SeaweedFS answers so for a directory.
		return nil, ErrNotFound
	case info.ETag == "":
		return nil, errNoETag
	case known != "" && info.ETag == known:
		return nil, ErrUnchanged // the server did not honour If-None-Match on a read
	}
	return &Object{Key: key, Data: data, ETag: info.ETag, Modified: info.LastModified}, nil
}

// unlisted reports whether a listing confirms that there is no such object.
func (s *s3Store) unlisted(ctx context.Context, key string) bool {
	page, _, _, err := s.listPage(ctx, key, "")
	return err == nil && !slices.ContainsFunc(page, func(o ObjectInfo) bool { return o.Key == key })
}

func (s *s3Store) Delete(ctx context.Context, key string) error {
	return s.read(ctx, "deleting", key, func(ctx context.Context) error {
		err := retryThrottled(ctx, func(ctx context.Context) error {
			return s.client.RemoveObject(ctx, s.bucket, s.prefix+key, minio.RemoveObjectOptions{})
		})
		if errors.Is(classifyRead(err), ErrNotFound) {
			return nil
		}
		return err
	})
}

// List goes page by page, so that an early end saves the rest. Pages follow each other by their keys, as S3 promises.
func (s *s3Store) List(ctx context.Context, prefix, after string, fn func(ObjectInfo) error) error {
	for {
		var page []ObjectInfo
		last, more := "", false
		err := s.read(ctx, "listing", prefix, func(ctx context.Context) error {
			var err error
			page, last, more, err = s.listPage(ctx, prefix, after)
			return err
		})
		if err != nil {
			return err
		}
		if err := eachInOrder(page, fn); err != nil {
			return err
		}
		if !more {
			return nil
		}
		after = last
	}
}

// listPage reads up to a page of objects after a key. Last is the greatest key that was seen, ours or not, and more says that there may
// be others.
func (s *s3Store) listPage(ctx context.Context, prefix, after string) (page []ObjectInfo, last string, more bool, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // ends the client's goroutine
	opts := minio.ListObjectsOptions{Prefix: s.prefix + prefix, Recursive: true, MaxKeys: ListPageSize}
	if after != "" {
		opts.StartAfter = s.prefix + after
	}
	if prefix != "" && strings.HasPrefix(after, prefix+"/") { // SeaweedFS would list only that directory.
		opts.Prefix = s.prefix + prefix[:len(prefix)-1]
	}
	seen := 0
	for object := range s.client.ListObjects(ctx, s.bucket, opts) {
		if object.Err != nil {
			return nil, "", false, object.Err
		}
		seen++
		if key, ours := strings.CutPrefix(object.Key, s.prefix); ours {
			last = max(last, key)
			if strings.HasPrefix(key, prefix) && key > after && CheckKey(key) == nil {
				page = append(page, ObjectInfo{Key: key, Size: object.Size, Modified: object.LastModified, ETag: object.ETag})
			}
		}
		if seen == ListPageSize {
			break
		}
	}
	if err := ctx.Err(); err != nil {
		return nil, "", false, err
	}
	more = seen == ListPageSize
	if more && last <= after { // else what comes later would count as not there
		return nil, "", false, errors.New("cannot list all objects: the store ignores start-after and restarts the listing")
	}
	return page, last, more, nil
}

// eachInOrder calls fn in the order of the keys.
func eachInOrder(found []ObjectInfo, fn func(ObjectInfo) error) error {
	slices.SortFunc(found, func(a, b ObjectInfo) int { return strings.Compare(a.Key, b.Key) })
	for _, info := range found {
		if err := fn(info); err != nil {
			return err
		}
	}
	return nil
}

// read does a call that may be repeated, as long as its deadline allows and the store is only unavailable.
func (s *s3Store) read(ctx context.Context, verb, key string, call func(context.Context) error) error {
	if err := checkPrefix(key, verb == "listing"); err != nil {
		return err
	}
	if _, err := s.creds.get(ctx); err != nil {
		return s.wrap(verb, key, err)
	}
	ctx, cancel, late := oneCall(ctx, s.timeout)
	defer cancel()
	err := retryOn(ctx, readAttempts, func() error { return classifyRead(late(call(ctx))) }, ErrUnavailable)
	if err != nil {
		return s.wrap(verb, key, err)
	}
	return nil
}

// retryOn repeats a request while it fails with one of the given errors.
func retryOn(ctx context.Context, attempts uint, try func() error, passing ...error) error {
	return retry.Do(ctx, attempts, retry.Doubling(readBackoff, 3*readBackoff), func(err error) bool {
		return slices.ContainsFunc(passing, func(kind error) bool { return errors.Is(err, kind) })
	}, try)
}

// checkPrefix checks a key, or for a listing what a key may start with.
func checkPrefix(key string, prefix bool) error {
	if prefix {
		key = strings.TrimSuffix(key, "/")
		if key == "" {
			return nil
		}
	}
	return CheckKey(key)
}

// name is an object for people.
func (s *s3Store) name(key string) string { return "s3://" + s.bucket + "/" + s.prefix + key }

// wrap says what was being done, without any of the credentials, whatever the server put into its answer.
func (s *s3Store) wrap(verb, key string, err error) error {
	text := fmt.Sprintf("%s %s: %v", verb, s.name(key), err)
	if access, ok := errors.AsType[*accessError](err); ok {
		text += access.advice(verb)
		if access.message != "" { // Redact first: truncation could split a key.
			text += fmt.Sprintf("; server message: %.500s", s.creds.redact(access.message))
		}
	}
	if errors.Is(err, ErrLocked) && verb == "writing" {
		text += "; remove the bucket's lock rule or, for backups, limit it to the prefix " + s.prefix + "etcd-2, which covers only snapshots"
	}
	return &storeError{text: s.creds.redact(text), cause: err}
}

func s3Endpoint(endpoint string) (*url.URL, error) {
	return s3server.ParseEndpoint(cmp.Or(endpoint, os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL"), "https://s3.amazonaws.com"))
}

func s3Region(region string, endpoint *url.URL) string {
	region = cmp.Or(region, os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"))
	if region == "" && !isAWS(endpoint) {
		region = "us-east-1"
	}
	return region
}

func isAWS(endpoint *url.URL) bool {
	host := endpoint.Hostname()
	return strings.HasSuffix(host, ".amazonaws.com") || strings.HasSuffix(host, ".amazonaws.com.cn")
}

func s3Transport(ca []byte) (*http.Transport, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if len(ca) > 0 {
		pool, err := x509.SystemCertPool()
		if err != nil {
			pool = x509.NewCertPool()
		}
		if !pool.AppendCertsFromPEM(ca) {
			return nil, errors.New("the S3 CA contains no PEM certificate")
		}
		config.RootCAs = pool
	}
	return &http.Transport{
		Proxy:                 http.ProxyFromEnvironment,
		DialContext:           (&net.Dialer{Timeout: 5 * time.Second, KeepAlive: 15 * time.Second}).DialContext,
		TLSClientConfig:       config,
		TLSHandshakeTimeout:   5 * time.Second,
		MaxIdleConnsPerHost:   AtOnce,
		IdleConnTimeout:       time.Minute,
		ResponseHeaderTimeout: time.Minute,
		// S3's own headers are bounded to some KiB.
		MaxResponseHeaderBytes: 1 << 20,
		DisableCompression:     true, // what is hashed is what is stored
	}, nil
}
