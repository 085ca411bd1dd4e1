package main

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
	a, address := &app{clock: clock.RealClock{}}, server.Listener.Addr().String()

	configured := a.ask(t.Context(), time.Minute, address)
	require.Equal(t, "the machine is already configured", probeFailure(configured))
	require.False(t, shouldRetry(configured))

	server.Close()
	require.Equal(t, portClosed, a.ask(t.Context(), time.Minute, address).port)
	require.Regexp(t, "^no machine in maintenance mode found: connection refused",
		probeFailure(a.observeMaintenance(t.Context(), address)))
}
