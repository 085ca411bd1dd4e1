package statefile

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/test/support/tier"
)

// forever repeats a text without end.
type forever struct {
	text string
	at   int
}

func (f *forever) Read(p []byte) (int, error) {
	for n := range p {
		p[n] = f.text[f.at]
		f.at = (f.at + 1) % len(f.text)
	}
	return len(p), nil
}

func TestLong_HostileBucketFillsNoMemory(t *testing.T) {
	tier.Integration(t)
	const begin = `<?xml version="1.0"?><ListBucketResult>`
	for name, text := range map[string]string{
		"a listing without end":         "<Contents><Key>etcd-20261130T030000Z.snapshot.age</Key><Size>1</Size></Contents>",
		"empty entries without end":     "<Contents/>",
		"words without end":             "x",
		"elements in elements":          "<a>",
		"a prefix of prefixes":          "<CommonPrefixes><Prefix/></CommonPrefixes>",
		"blanks before it says a thing": " ",
	} {
		t.Run(name, func(t *testing.T) {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				w.Header().Set("Last-Modified", "Mon, 30 Nov 2026 03:00:00 GMT")
				if r.Method == http.MethodPut {
					w.WriteHeader(http.StatusInternalServerError)
				}
				_, _ = io.WriteString(w, begin)
				_, _ = io.CopyN(w, &forever{text: text}, 1<<30)
			}))
			defer server.Close()
			store, err := objectstore.OpenS3(t.Context(), objectstore.S3Config{Bucket: "state", Endpoint: server.URL, Credentials: &objectstore.S3Credentials{AccessKeyID: "a-key-of-the-test", SecretAccessKey: "a-secret-of-the-test"}, Timeout: 3 * time.Minute})
			require.NoError(t, err)
			defer store.Close()
			err = store.List(t.Context(), "", "", func(objectstore.ObjectInfo) error { return nil })
			require.ErrorIs(t, err, objectstore.ErrUnavailable)
			require.ErrorContains(t, err, "the S3 response is too large")
			_, err = store.Get(t.Context(), "prod/state.json", "")
			require.ErrorIs(t, err, objectstore.ErrTooLarge)
			_, err = store.Put(t.Context(), "prod/state.json", []byte("x"), objectstore.IfAbsent())
			require.ErrorIs(t, err, objectstore.ErrUnacknowledged, "it may have been written")
		})
	}
}

func TestAServerThatListsFromTheBeginningAgainIsNotTakenForTheEndOfTheList(t *testing.T) {
	var page strings.Builder
	page.WriteString(`<?xml version="1.0"?><ListBucketResult><IsTruncated>true</IsTruncated><NextContinuationToken>x</NextContinuationToken>`)
	for n := range objectstore.ListPageSize {
		page.WriteString("<Contents><Key>" + auditKey("prod", uint64(n+1)) + "</Key><Size>1</Size></Contents>")
	}
	page.WriteString(`</ListBucketResult>`)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, page.String()) }))
	defer server.Close()
	store, err := objectstore.OpenS3(t.Context(), objectstore.S3Config{Bucket: "state", Endpoint: server.URL, Credentials: &objectstore.S3Credentials{AccessKeyID: "a-key-of-the-test", SecretAccessKey: "a-secret-of-the-test"}})
	require.NoError(t, err)
	defer store.Close()
	for name, after := range map[string]string{"from the beginning": "", "after one that it lists": auditKey("prod", objectstore.ListPageSize)} {
		t.Run(name, func(t *testing.T) {
			_, err := newestAfter(t, store, after)
			require.ErrorContains(t, err, "start-after")
		})
	}
}

func newestAfter(t *testing.T, store objectstore.Store, after string) (newest string, err error) {
	t.Helper()
	err = store.List(t.Context(), auditPrefix("prod"), after, func(info objectstore.ObjectInfo) error {
		newest = info.Key
		return nil
	})
	return newest, err
}

func TestS3_MissingETagIsNoOutage(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Last-Modified", "Mon, 30 Nov 2026 03:00:00 GMT")
		_, _ = io.WriteString(w, "<ListBucketResult/>")
	}))
	defer server.Close()
	store, err := objectstore.OpenS3(t.Context(), objectstore.S3Config{Bucket: "state", Endpoint: server.URL, Credentials: &objectstore.S3Credentials{AccessKeyID: "a-key-of-the-test", SecretAccessKey: "a-secret-of-the-test"}})
	require.NoError(t, err)
	defer store.Close()
	_, readErr := store.Get(t.Context(), "prod/state.json", "")
	_, probeErr := objectstore.Probe(t.Context(), store)
	for _, err := range []error{readErr, probeErr} {
		require.ErrorContains(t, err, "no ETag")
		require.NotErrorIs(t, err, objectstore.ErrUnavailable)
	}
}
