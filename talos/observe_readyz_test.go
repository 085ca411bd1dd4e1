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
)

func TestReadyzProbe_Response(t *testing.T) {
	for code, want := range map[int]Fact{http.StatusOK: Yes, http.StatusInternalServerError: No, http.StatusUnauthorized: No} {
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
		listening Fact
		blocked   bool
	}{
		{syscall.ECONNREFUSED, No, false},
		{syscall.ECONNREFUSED, Unknown, false},
		{syscall.ECONNREFUSED, Yes, true},
		{os.ErrDeadlineExceeded, No, false},
		{os.ErrDeadlineExceeded, Unknown, true},
		{os.ErrDeadlineExceeded, Yes, true},
	} {
		got := readyzProbe{
			dial:      func(context.Context, string, string) (net.Conn, error) { return nil, c.dial },
			listening: func(context.Context) Fact { return c.listening },
		}.check(t.Context())
		require.Equal(t, c.blocked, got.Blocked, "%+v", c)
		require.Equal(t, !c.blocked, got.Ready == No, "%+v", c)
	}
}
