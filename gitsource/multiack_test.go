package gitsource_test

import (
	"bytes"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/test/support/gittest"
	"ichor.maesh.dev/test/support/tier"
)

// The server requires multi_ack, like Azure DevOps, and may send thin packs unasked.
func TestPoll_ServerRequiresMultiACK(t *testing.T) {
	tier.Integration(t)
	for extra, clones := range map[string]int{"": 1, " thin-pack": 3} {
		r := gittest.New(t)
		server := gittest.HTTP(t, r, gittest.HTTPOptions{})
		backend := server.Handle(nil)
		server.Handle(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
			if request.Method == http.MethodPost {
				body, _ := io.ReadAll(request.Body)
				want, rest, _ := strings.Cut(string(body[4:]), "\n")
				if !strings.Contains(want, "multi_ack") {
					http.Error(w, "clients must support multi-ack", http.StatusBadRequest)
					return
				}
				body = fmt.Appendf(nil, "%04x%s\n%s", len(want+extra)+5, want+extra, rest)
				request.Body, request.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
			}
			backend.ServeHTTP(w, request)
		}))
		source := open(t, gitsource.Config{URL: server.URL})
		for n := range 3 {
			content := strings.Repeat("a line that a delta can copy\n", 200) + fmt.Sprint(n)
			r.Commit(gittest.Files{"f": content})
			revision, err := source.Poll(t.Context())
			require.NoError(t, err)
			data, err := fs.ReadFile(revision.Tree, "f")
			require.NoError(t, err)
			require.Equal(t, content, string(data))
		}
		require.EqualValues(t, clones, source.Stats().Clones)
	}
}
