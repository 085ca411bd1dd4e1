//go:build !unit

package main

import (
	"fmt"
	"net/http"
	"os"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/test/support/s3gateway"
	"ichor.maesh.dev/test/support/s3quirks"
	"ichor.maesh.dev/test/support/tier"
)

func TestAgentStart_OutlastsFailedRequests(t *testing.T) {
	tier.Integration(t)
	server := startServer(t, s3gateway.Options{}).Endpoint
	var down atomic.Bool
	down.Store(true)
	var failed sync.Map
	endpoint := s3quirks.Start(t, server, canaryAccess, canarySecret, func(r *http.Request) *s3quirks.Refusal {
		if r.Method != http.MethodPut {
			return nil
		}
		// The first write of each object fails too, also after the outage.
		if _, again := failed.LoadOrStore(path.Base(r.URL.Path), true); !down.Load() && (again || strings.Contains(r.URL.Path, "probe-")) {
			return nil
		}
		return &s3quirks.Refusal{Status: http.StatusInternalServerError, Code: "InternalError"}
	})
	keys := path.Join(t.TempDir(), "keys")
	require.NoError(t, os.WriteFile(keys, fmt.Appendf(nil, "accessKeyID: %s\nsecretAccessKey: %s\n", canaryAccess, canarySecret), 0o600))
	b := newWebBench(t, "--listen", "127.0.0.1:0", "--state", "s3://backups/state", "--state-endpoint", endpoint, "--state-credentials", keys, "--time-scale", "50")
	b.served()
	b.eventually(func() bool { return strings.Contains(b.get("readyz"), "HTTP 500") }, "it reports the failure")
	require.Equal(t, "ok\n", b.get("healthz"))
	down.Store(false)
	b.eventually(func() bool { return !strings.Contains(b.get("readyz"), "waiting to start") }, "it starts")
	require.Contains(t, b.log.String(), "recording the number of shards")
	require.Equal(t, cli.ExitOK, b.stop())
}
