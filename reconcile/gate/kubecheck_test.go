package gate

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/client-go/rest"

	"ichor.maesh.dev/talos/machineconfig/kuberelease"
)

func TestRun_RemovedAPIs(t *testing.T) {
	mux := http.NewServeMux()
	mux.HandleFunc("/apis/scheduling.k8s.io/v1alpha2/workloads", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"apiVersion": "scheduling.k8s.io/v1alpha2", "kind": "WorkloadList", "items": [{}, {}]}`)
	})
	server := httptest.NewServer(mux)
	defer server.Close()
	cluster := &rest.Config{Host: server.URL}
	require.NoError(t, checkRemovedAPIs(t.Context(), cluster, "v1.31.2", "v1.32.0"))
	require.ErrorContains(t, checkRemovedAPIs(t.Context(), cluster, "v1.36.2", "v1.37.0"), "the API workloads.v1alpha2.scheduling.k8s.io (2 objects)")
	server.Close()
	require.ErrorContains(t, checkRemovedAPIs(t.Context(), cluster, "v1.36.2", "v1.37.0"), "could not run")
}

// This fails if go-kubernetes is older than the list of removed flags.
func TestRun_ReportsUnknownVersions(t *testing.T) {
	minor := 29
	for ; kuberelease.Known(fmt.Sprintf("v1.%d.0", minor)); minor++ {
		require.NoError(t, checkRemovedAPIs(t.Context(), nil, fmt.Sprintf("v1.%d.0", minor-1), fmt.Sprintf("v1.%d.0", minor)))
	}
	require.Greater(t, minor, 37)
	require.ErrorContains(t, checkRemovedAPIs(t.Context(), nil, "v1.98.0", "v1.99.0"), "does not know which APIs are removed between v1.98.0 and v1.99.0")
}
