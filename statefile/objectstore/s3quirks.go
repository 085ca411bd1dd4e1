package objectstore

import (
	"context"
	"errors"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/cenkalti/backoff/v5"
	"github.com/minio/minio-go/v7/pkg/signer"

	"ichor.maesh.dev/internal/helper/retry"
)

// Context keys through which a call reaches its quirkTransport.
type (
	bareETagKey   struct{}
	retryAfterKey struct{}
)

// quirkTransport handles the headers that minio-go does not expose.
type quirkTransport struct {
	next http.RoundTripper
	keys *s3Keys
}

func (t quirkTransport) RoundTrip(request *http.Request) (response *http.Response, err error) {
	ctx := request.Context()
	if ctx.Value(bareETagKey{}) != nil && request.Header.Get("If-Match") != "" {
		if request, err = t.unquoteETag(request); err != nil {
			return nil, err
		}
	}
	response, err = t.next.RoundTrip(request)
	if delay, ok := ctx.Value(retryAfterKey{}).(*time.Duration); ok && err == nil {
		*delay = retryAfter(response.Header)
	}
	return response, err
}

var signedRegion = regexp.MustCompile(`/([^/]*)/s3/aws4_request`)

// unquoteETag returns the request with a bare If-Match. The header is signed, so it signs again.
func (t quirkTransport) unquoteETag(request *http.Request) (*http.Request, error) {
	keys, err := t.keys.get(request.Context())
	if err != nil {
		return nil, err
	}
	region := signedRegion.FindStringSubmatch(request.Header.Get("Authorization"))
	if region == nil {
		return nil, errors.New("the request has no S3 signature")
	}
	bare := request.Clone(request.Context())
	bare.Header.Set("If-Match", strings.Trim(bare.Header.Get("If-Match"), `"`))
	return signer.SignV4(*bare, keys.AccessKeyID, keys.SecretAccessKey, keys.SessionToken, region[1]), nil
}

// retryAfter defaults to a second, Cloudflare R2's interval between writes to one key.
func retryAfter(header http.Header) time.Duration {
	value := header.Get("Retry-After")
	if seconds, err := strconv.ParseUint(value, 10, 31); err == nil {
		return time.Duration(seconds) * time.Second
	}
	if at, err := http.ParseTime(value); err == nil {
		return max(time.Until(at), time.Second)
	}
	return time.Second
}

const throttledAttempts = 4

// retryThrottled repeats a request that got 429, which means that it had no effect.
func retryThrottled(ctx context.Context, call func(context.Context) error) error {
	var delay backoff.ConstantBackOff
	ctx = context.WithValue(ctx, retryAfterKey{}, &delay.Interval)
	return retry.Do(ctx, throttledAttempts, &delay, func(err error) bool {
		deadline, limited := ctx.Deadline()
		return hasStatus(err, http.StatusTooManyRequests) && (!limited || time.Until(deadline) > delay.Interval)
	}, func() error { return call(ctx) })
}

func hasStatus(err error, status int) bool {
	response := answer(err)
	return response != nil && response.StatusCode == status
}
