package operator

import (
	"context"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/cmd/ichor/internal/operate/submit"
	"ichor.maesh.dev/schema"
)

func withDownloads(c *Config) {
	c.IdentityFiles = []string{"missing.key"}
	c.Kubeconfig = func(_ context.Context, _ *submit.Workspace, cluster *schema.TalosCluster) (File, error) {
		return File{Name: cluster.Metadata.Name + ".kubeconfig", Data: []byte("canary")}, nil
	}
	c.Support = c.Kubeconfig
}

// Other ports of the host receive the cookie, so it must not be enough.
func TestSecrets_NeedTheRequestKey(t *testing.T) {
	f := newFixture(t, withDownloads)
	for _, path := range []string{"/downloads/kubeconfig", "/downloads/support", "/machines/w-1/logs", "/machines/w-1/config", "/machines/w-1/services"} {
		r := f.request(http.MethodPost, "/clusters/prod"+path, "")
		r.Header.Del(keyHeader)
		f.expect(r, http.StatusUnauthorized)
		require.NotContains(t, f.do(f.request(http.MethodGet, "/clusters/prod"+path, "")).Body.String(), "canary")
	}
	require.Equal(t, "canary", f.post("/clusters/prod/downloads/kubeconfig", "", http.StatusOK))
	require.Contains(t, f.post("/clusters/other/downloads/support", "", http.StatusUnprocessableEntity), "no TalosCluster other")
	require.Contains(t, f.post("/clusters/prod/machines/w-1/logs", "tail=1000000", http.StatusBadRequest), "from 1 to 5000")
}

func TestReadOnly_IssuesNoKubeconfig(t *testing.T) {
	f := newFixture(t, func(c *Config) { withDownloads(c); c.Key = nil })
	f.post("/clusters/prod/downloads/kubeconfig", "", http.StatusNotFound)
	f.post("/clusters/prod/downloads/support", "", http.StatusOK)
}

func TestInspect_WithoutIdentity(t *testing.T) {
	f := newFixture(t, nil)
	for _, path := range []string{"/machines/w-1/logs", "/downloads/support"} {
		require.Contains(t, f.post("/clusters/prod"+path, "", http.StatusUnprocessableEntity), "start 'ichor ui' with --age-identity")
	}
}
