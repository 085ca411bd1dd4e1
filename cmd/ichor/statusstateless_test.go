//go:build !unit

package main

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/reconcile/report/status"
)

func TestStatus_ShowsTheMachinesWhileTheBucketIsDown(t *testing.T) {
	b := newPlanBench(t, 1, 0)
	bucket := httptest.NewServer(http.NotFoundHandler())
	bucket.Close()
	keys := filepath.Join(b.dir, "s3-keys")
	require.NoError(t, os.WriteFile(keys, []byte("{accessKeyID: test-key, secretAccessKey: test-secret}"), 0o600))
	blind := []string{"status", "--state", "s3://state/prod", "--state-endpoint", bucket.URL, "--state-credentials", keys, "--fleet", b.fleet}
	current := slices.Concat(blind, []string{"--age-identity", b.keys})

	code, out, errText := b.run(current...)
	require.Equal(t, cli.ExitCannot, code)
	require.Contains(t, out, "is in maintenance mode", errText)

	b.agent(func() bool {
		_, out, _ := b.run("status", "--state", "file://"+b.state, "-o", "json")
		return strings.Contains(out, `"reason": "Ready"`)
	})
	start := time.Now()
	code, out, errText = b.run(current...)
	t.Log(out, errText)
	require.Less(t, time.Since(start), time.Minute)
	require.Equal(t, cli.ExitCannot, code)
	require.Contains(t, out, "health: Unknown: the state cannot be read; 1 of 1 machines are healthy\n  sync: unknown: ")
	require.Regexp(t, `cp-1 +controlplane +127\.0\.62\.1\S* +v1\.13\.6 +v1\S+ +true +Unknown`, out)
	require.Contains(t, out, "restore access to the bucket")
	require.Contains(t, errText, "the status is incomplete")

	_, out, _ = b.run(append(current, "prod", "-o", "json")...)
	var decoded status.Status
	require.NoError(t, json.Unmarshal([]byte(out), &decoded))
	c := decoded.Clusters[0]
	require.False(t, c.Ready)
	require.Equal(t, "Unknown", c.Health.Status)
	require.EqualValues(t, "unknown", c.Sync.Result)
	require.Subset(t, c.Unknown, []string{"operations", "backups", "lock"})
	require.Contains(t, out, `"operations": null`)
	require.Len(t, c.Problems, 1)
	require.Contains(t, c.Problems[0].Cause, "the store is unreachable")

	code, out, errText = b.run(blind...)
	require.Equal(t, cli.ExitCannot, code)
	require.Empty(t, out)
	require.Contains(t, errText, "cannot observe the machines instead: --age-identity is not set")

	code, out, _ = b.run(append(current, "--commit", "HEAD")...)
	require.Equal(t, cli.ExitCannot, code, "only the state has the outcome of a commit")
	require.Empty(t, out)

	b.farm.Close()
	_, out, _ = b.run(current...)
	require.Contains(t, out, "cp-1 is unreachable (Unreachable)")
	require.NotContains(t, out, "--gone")
}
