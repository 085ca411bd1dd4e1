package kubecheck

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/client-go/rest"
)

func TestRun_RemovedAPIs(t *testing.T) {
	mux := http.NewServeMux()
	mux.HandleFunc("/apis/scheduling.k8s.io/v1alpha2/workloads", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"apiVersion": "scheduling.k8s.io/v1alpha2", "kind": "WorkloadList", "items": [{}, {}]}`)
	})
	server := httptest.NewServer(mux)
	defer server.Close()
	cluster := Cluster{API: &rest.Config{Host: server.URL}}
	require.NoError(t, Run(t.Context(), cluster, "v1.31.2", "v1.32.0"))
	require.ErrorContains(t, Run(t.Context(), cluster, "v1.36.2", "v1.37.0"), "the API workloads.v1alpha2.scheduling.k8s.io (2 objects)")
	server.Close()
	require.ErrorContains(t, Run(t.Context(), cluster, "v1.36.2", "v1.37.0"), "could not run")
}
