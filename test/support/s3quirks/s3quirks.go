// Package s3quirks models how S3 providers differ, as a proxy in front of a real server.
package s3quirks

import (
	"crypto/md5"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/minio/minio-go/v7/pkg/signer"
)

// Refusal is an S3 error response. With status 200, it acknowledges a write that has no effect.
type Refusal struct {
	Status        int
	Code, Message string
}

// Quirk may refuse a request, or delete some of its headers.
type Quirk func(*http.Request) *Refusal

// Start returns the URL of a proxy for the server at endpoint, which has the given keys.
func Start(t testing.TB, endpoint, access, secret string, quirk Quirk) string {
	t.Helper()
	target, err := url.Parse(endpoint)
	if err != nil {
		t.Fatal(err)
	}
	proxy := httputil.NewSingleHostReverseProxy(target)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		headers := len(r.Header)
		if refusal := quirk(r); refusal != nil {
			sum := md5.New()
			_, _ = io.Copy(sum, r.Body)
			if refusal.Status == http.StatusOK {
				w.Header().Set("ETag", fmt.Sprintf(`"%x"`, sum.Sum(nil)))
				return
			}
			w.Header().Set("Retry-After", "0")
			w.WriteHeader(refusal.Status)
			fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%s</Message></Error>", refusal.Code, refusal.Message)
			return
		}
		if len(r.Header) != headers { // Otherwise the server verifies the client's own signature.
			r.Header.Del("Content-Length")
			r = signer.SignV4(*r, access, secret, "", "us-east-1")
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	return server.URL
}

func writes(r *http.Request) bool { return r.Method != http.MethodGet && r.Method != http.MethodHead }

func refuseIf(condition bool, status int, code, message string) *Refusal {
	if !condition {
		return nil
	}
	return &Refusal{status, code, message}
}

// IgnoresConditions models Garage.
func IgnoresConditions(r *http.Request) *Refusal {
	if writes(r) {
		r.Header.Del("If-Match")
		r.Header.Del("If-None-Match")
	}
	return nil
}

// RejectsConditions models Backblaze B2.
func RejectsConditions(r *http.Request) *Refusal {
	return refuseIf(writes(r) && r.Header.Get("If-Match")+r.Header.Get("If-None-Match") != "", http.StatusNotImplemented, "NotImplemented", "")
}

// ReordersQuickWrites models Backblaze B2 at its worst. It rejects conditions, and of two writes of
// a key within a second, it keeps the first.
func ReordersQuickWrites() Quirk {
	var mu sync.Mutex
	written := map[string]time.Time{}
	return func(r *http.Request) *Refusal {
		if refusal := RejectsConditions(r); refusal != nil || r.Method != http.MethodPut {
			return refusal
		}
		mu.Lock()
		defer mu.Unlock()
		object := r.URL.RequestURI() // The parts of an upload are independent.
		quick := time.Since(written[object]) < time.Second
		written[object] = time.Now()
		return refuseIf(quick, http.StatusOK, "", "")
	}
}

// BucketLock models a bucket lock of Cloudflare R2 for the paths with a prefix, which starts with
// /BUCKET/. An object there can be neither replaced nor deleted.
func BucketLock(prefix string) Quirk {
	var created sync.Map
	return func(r *http.Request) *Refusal {
		if !writes(r) || !strings.HasPrefix(r.URL.Path, prefix) {
			return nil
		}
		_, exists := created.Load(r.URL.Path)
		if r.Method == http.MethodPut && r.URL.RawQuery == "" {
			created.Store(r.URL.Path, true)
		}
		return refuseIf(exists, http.StatusConflict, "ObjectLockedByBucketPolicy", "The object is locked by the bucket policy.")
	}
}

// RejectsQuotedETags models a bucket of Ceph RGW 16.2 without versioning.
func RejectsQuotedETags(r *http.Request) *Refusal {
	return refuseIf(writes(r) && strings.HasPrefix(r.Header.Get("If-Match"), `"`), http.StatusPreconditionFailed, "PreconditionFailed", "")
}

// RejectsIfMatch models a store that refuses every write with If-Match, even with the current ETag.
func RejectsIfMatch(r *http.Request) *Refusal {
	return refuseIf(writes(r) && r.Header.Get("If-Match") != "", http.StatusPreconditionFailed, "PreconditionFailed", "")
}

// VersionedCeph models a bucket of Ceph RGW 16.2 with versioning, which also ignores If-None-Match.
func VersionedCeph(r *http.Request) *Refusal {
	if refusal := RejectsIfMatch(r); refusal != nil {
		return refusal
	}
	return IgnoresConditions(r)
}

// RequiresMD5 models an AWS bucket with a default Object Lock retention.
func RequiresMD5(r *http.Request) *Refusal {
	return refuseIf(r.Method == http.MethodPut && r.Header.Get("Content-MD5") == "", http.StatusBadRequest, "InvalidRequest", "Content-MD5 is required")
}

// ReadOnly models keys that can only list and read.
func ReadOnly(r *http.Request) *Refusal {
	return refuseIf(writes(r), http.StatusForbidden, "AccessDenied", "Access Denied")
}

// Throttles models Cloudflare R2 without a clock: every second write to a key gets 429.
func Throttles() Quirk {
	var mu sync.Mutex
	count := map[string]int{}
	return func(r *http.Request) *Refusal {
		if !writes(r) {
			return nil
		}
		mu.Lock()
		defer mu.Unlock()
		count[r.URL.Path]++
		return refuseIf(count[r.URL.Path]%2 == 0, http.StatusTooManyRequests, "TooManyRequests", "")
	}
}
