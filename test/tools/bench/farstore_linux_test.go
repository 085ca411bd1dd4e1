package main

import (
	"crypto/md5"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"ichor.maesh.dev/test/support/s3gateway"
)

const (
	storeDelay    = 50 * time.Millisecond
	s3Credentials = "accessKeyID: bench-access\nsecretAccessKey: bench-secret-key\n"
)

// farStore is an S3 server behind a proxy that delays each answer, and counts the requests in sequence.
type farStore struct {
	// nearURL is that of the server itself.
	dir, url, nearURL string
	transport         http.Transport

	mu sync.Mutex
	// sequence is the longest chain of requests of which each began after the one before was answered.
	sequence int
}

func startStore(b *testing.B, dir string) *farStore {
	s := &farStore{dir: filepath.Join(dir, "s3"), transport: http.Transport{MaxIdleConnsPerHost: 256, DisableCompression: true}}
	server, err := s3gateway.StartChild(b.Context(), s3gateway.Options{
		Dir: s.dir, Access: "bench-access", Secret: "bench-secret-key", Buckets: []string{"state", "backups"}})
	require.NoError(b, err)
	b.Cleanup(server.Stop)
	target, err := url.Parse(server.Endpoint)
	require.NoError(b, err)
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.Transport, proxy.ErrorLog = s, log.New(io.Discard, "", 0) // Commands cancel requests as they exit.
	mux := http.NewServeMux()
	mux.Handle("/", proxy)
	mux.HandleFunc("/sequence", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, s.takeSequence()) })
	front := httptest.NewServer(mux)
	b.Cleanup(front.Close)
	s.url, s.nearURL = front.URL, server.Endpoint
	return s
}

func (s *farStore) RoundTrip(request *http.Request) (*http.Response, error) {
	s.mu.Lock()
	position := s.sequence + 1
	s.mu.Unlock()
	response, err := s.transport.RoundTrip(request)
	time.Sleep(storeDelay)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sequence = max(s.sequence, position)
	return response, err
}

// takeSequence returns the number of requests in sequence since the last call.
func (s *farStore) takeSequence() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	sequence := s.sequence
	s.sequence = 0
	return sequence
}

// put writes an object as the server's file, which is quicker than a request and can give it an age. It returns the ETag.
func (s *farStore) put(b *testing.B, bucketAndKey string, data []byte, modified time.Time) string {
	name, etag := filepath.Join(s.dir, bucketAndKey), fmt.Sprintf("%x", md5.Sum(data))
	writeFile(b, name, data)
	require.NoError(b, unix.Setxattr(name, "user.etag", []byte(`"`+etag+`"`), 0))
	require.NoError(b, os.Chtimes(name, modified, modified))
	return etag
}
