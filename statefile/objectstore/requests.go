package objectstore

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"

	"ichor.maesh.dev/statefile/internal/s3http"
)

// Bucket purposes by which [Requests] groups its counts.
const (
	BucketOfState   = "state"
	BucketOfBackups = "backups"
)

// Requests counts S3 requests, which providers may bill. The zero value is ready to use, and a nil
// *Requests counts nothing. It is safe for concurrent use.
type Requests struct {
	mu     sync.Mutex
	counts map[requestKind]uint64
}

type requestKind struct{ bucket, operation string }

// RequestCount is how many requests of one kind were sent.
type RequestCount struct {
	// Bucket is the bucket's purpose. Operation is the S3 API name, such as "PutObject".
	Bucket, Operation string
	Sent              uint64
}

// Counts returns the request counts, sorted by bucket and operation.
func (r *Requests) Counts() []RequestCount {
	if r == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	kinds := slices.SortedFunc(maps.Keys(r.counts), func(a, b requestKind) int {
		return cmp.Or(strings.Compare(a.bucket, b.bucket), strings.Compare(a.operation, b.operation))
	})
	counts := make([]RequestCount, 0, len(kinds))
	for _, k := range kinds {
		counts = append(counts, RequestCount{k.bucket, k.operation, r.counts[k]})
	}
	return counts
}

func (r *Requests) add(bucket, operation string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.counts == nil {
		r.counts = map[requestKind]uint64{}
	}
	r.counts[requestKind{bucket, operation}]++
}

// through counts what goes through a transport to a bucket that is for something.
func (r *Requests) through(transport http.RoundTripper, bucket string) http.RoundTripper {
	if r == nil {
		return transport
	}
	return &countedTransport{r, transport, bucket}
}

type countedTransport struct {
	requests *Requests
	http.RoundTripper
	bucket string
}

// RoundTrip implements http.RoundTripper. What gets no answer is counted too: the server may have done it.
func (t *countedTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	t.requests.add(t.bucket, s3http.Operation(request))
	return t.RoundTripper.RoundTrip(request)
}
