package objectstore

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// throttleOnce answers the first request with 429.
type throttleOnce struct {
	retryAfter string
	requests   int
}

func (s *throttleOnce) RoundTrip(*http.Request) (*http.Response, error) {
	response := &http.Response{StatusCode: http.StatusOK, Header: http.Header{"Etag": {`"1"`}, "Retry-After": {s.retryAfter}}, Body: http.NoBody}
	if s.requests++; s.requests == 1 {
		response.StatusCode = http.StatusTooManyRequests
	}
	return response, nil
}

func TestS3_RetryAfter(t *testing.T) {
	for header, want := range map[string]time.Duration{"": time.Second, "-1": time.Second, "3": 3 * time.Second,
		"Sat, 01 Jan 2000 00:00:04 GMT": 4 * time.Second, "3600": 0} {
		synctest.Test(t, func(t *testing.T) {
			store, err := openS3(S3Config{Endpoint: "http://127.0.0.1", Bucket: "state", Credentials: &S3Credentials{AccessKeyID: "id", SecretAccessKey: "key"}},
				&throttleOnce{retryAfter: header})
			require.NoError(t, err)
			start := time.Now()
			_, err = store.Put(t.Context(), "a", []byte("1"), IfAbsent())
			require.Equal(t, want, time.Since(start).Truncate(time.Second), header) // minio-go adds jitter.
			require.Equal(t, want > 0, err == nil, "%s: %v", header, err)
		})
	}
}
