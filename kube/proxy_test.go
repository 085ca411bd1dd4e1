package kube

import (
	"context"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/network/nodeproxy"
	"ichor.maesh.dev/test/support/keptport"
)

// startProxy starts a SOCKS5 proxy that connects every request for an IPv4 address to one target.
func startProxy(t *testing.T, target string) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	forward := func(conn net.Conn) {
		defer conn.Close()
		// The client notices any error in the greeting and the request.
		_, _ = io.CopyN(io.Discard, conn, 3)
		_, _ = conn.Write([]byte{5, 0})
		_, _ = io.CopyN(io.Discard, conn, 10)
		_, _ = conn.Write([]byte{5, 0, 0, 1, 0, 0, 0, 0, 0, 0})
		if server, err := net.Dial("tcp", target); err == nil {
			defer server.Close()
			go func() { _, _ = io.Copy(server, conn) }()
			_, _ = io.Copy(conn, server)
		}
	}
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go forward(conn)
		}
	}()
	return listener.Addr().String()
}

// client-go's discovery sends its requests without the caller's context.
func TestNodeProxy_CarriesDiscovery(t *testing.T) {
	const coreDNS = `{"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"namespace": "kube-system", "name": "coredns"}, "spec": {"replicas": 0},
		"status": {"conditions": [{"type": "Available", "status": "True"}]}}`
	ca := newAuthority(t).pem
	replies := map[string]string{
		"/api":          `{"kind": "APIVersions", "versions": ["v1"]}`,
		"/apis":         `{"kind": "APIGroupList", "groups": [{"name": "apps", "versions": [{"groupVersion": "apps/v1", "version": "v1"}]}]}`,
		"/api/v1":       `{"groupVersion": "v1", "resources": [{"name": "configmaps", "namespaced": true, "kind": "ConfigMap"}]}`,
		"/apis/apps/v1": `{"groupVersion": "apps/v1", "resources": [{"name": "deployments", "namespaced": true, "kind": "Deployment"}]}`,
		"/apis/rbac.authorization.k8s.io/v1/clusterroles":            `{}`,
		"/apis/apps/v1/daemonsets":                                   `{}`,
		"/apis/apps/v1/deployments":                                  `{"items": [` + coreDNS + `]}`,
		"/apis/apps/v1/namespaces/kube-system/deployments/coredns":   coreDNS,
		"/api/v1/namespaces/kube-system/configmaps/kube-root-ca.crt": `{"data": {"ca.crt": ` + strconv.Quote(string(ca)) + `}}`,
	}
	replies["/api/v1/namespaces/kube-system/configmaps/"+inventory.Name] = `{"apiVersion": "v1", "kind": "ConfigMap"}`
	var patches atomic.Int32
	servers := serve(t, newFakeCluster(t), func(w http.ResponseWriter, r *http.Request, _ http.Handler) bool {
		reply, found := replies[r.URL.Path]
		if r.Method == http.MethodPatch {
			patches.Add(1)
		}
		if found {
			w.Header().Set("Content-Type", "application/json")
			_, _ = io.WriteString(w, reply)
		}
		return found
	})
	ctx := nodeproxy.Select(nodeproxy.With(t.Context(), nodeproxy.Routes{"prod": {Address: startProxy(t, servers.addresses[0])}}), "prod")
	client := servers.client(t, func(o *Options) { o.Servers = []string{keptport.Reserve(t)} })
	nodeproxy.Bind(ctx, client)

	t.Run("manifest sync", func(t *testing.T) {
		_, err := client.SyncManifests(ctx, Manifests{CheckOnly: true})
		require.NoError(t, err)
	})
	t.Run("pod restart", func(t *testing.T) {
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		_, err := client.RestartSystemPods(ctx, fingerprints(string(ca))[0])
		require.NoError(t, err)
		require.EqualValues(t, 1, patches.Load())
	})
}
