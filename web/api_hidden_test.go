package web

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/test/support/statetest"
)

func TestAPI_HidesValuesAndKeepsKeys(t *testing.T) {
	b := newBench(t, nil)
	b.config.Scrubber.Add("cluster")
	statetest.SetMessage(&b.agent.report.Clusters[0].State.Ready, diag.New("the password is cluster"))
	body := b.get("/api/v1/status").Body.String()
	require.Contains(t, body, `"clusters":`)
	require.Contains(t, body, "the password is (hidden)")
}
