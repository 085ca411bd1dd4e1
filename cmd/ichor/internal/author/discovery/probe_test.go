package discovery

import (
	"crypto/tls"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"
)

func TestProbe_Causes(t *testing.T) {
	server := httptest.NewUnstartedServer(nil)
	server.EnableHTTP2, server.TLS = true, &tls.Config{ClientAuth: tls.RequireAnyClientCert}
	server.StartTLS()
	defer server.Close()
	address := server.Listener.Addr().String()

	configured := Ask(t.Context(), clock.RealClock{}, time.Minute, address)
	require.Equal(t, "the machine is already configured", ProbeFailure(configured))
	require.False(t, shouldRetry(configured))

	server.Close()
	require.Equal(t, PortClosed, Ask(t.Context(), clock.RealClock{}, time.Minute, address).Port)
	require.Regexp(t, "^no machine in maintenance mode found: connection refused",
		ProbeFailure(ObserveMaintenance(t.Context(), clock.RealClock{}, address)))
}
