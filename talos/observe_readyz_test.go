package talos

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/fact"
)

func TestReadyzProbe_Response(t *testing.T) {
	for code, want := range map[int]fact.Fact{http.StatusOK: fact.Yes, http.StatusInternalServerError: fact.No, http.StatusUnauthorized: fact.No} {
		server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(code) }))
		probe := readyzProbe{address: server.Listener.Addr().String(), dial: (&net.Dialer{}).DialContext}
		require.Contains(t, probe.check(t.Context()).Detail, "not valid for this cluster")

		probe.tls = server.Client().Transport.(*http.Transport).TLSClientConfig
		require.Equal(t, want, probe.check(t.Context()).Ready, code)
		server.Close()
	}
}

func TestReadyzProbe_TellsFirewallFromStoppedServer(t *testing.T) {
	for _, c := range []struct {
		dial      error
		listening fact.Fact
		blocked   bool
	}{
		{syscall.ECONNREFUSED, fact.No, false},
		{syscall.ECONNREFUSED, fact.Unknown, false},
		{syscall.ECONNREFUSED, fact.Yes, true},
		{os.ErrDeadlineExceeded, fact.No, false},
		{os.ErrDeadlineExceeded, fact.Unknown, true},
		{os.ErrDeadlineExceeded, fact.Yes, true},
	} {
		got := readyzProbe{
			dial:      func(context.Context, string, string) (net.Conn, error) { return nil, c.dial },
			listening: func(context.Context) fact.Fact { return c.listening },
		}.check(t.Context())
		require.Equal(t, c.blocked, got.Blocked, "%+v", c)
		require.Equal(t, !c.blocked, got.Ready == fact.No, "%+v", c)
	}
}
