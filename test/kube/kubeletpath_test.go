package kubetest

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/test/kube/harness"
)

// kubeletBehindFirewall is a kubelet's port, and the network that leads to it. The API server does
// not proxy to loopback addresses, so it reaches this network through an egress tunnel.
type kubeletBehindFirewall struct {
	// closed drops new connections and keeps established ones, like Talos's firewall.
	closed, lacksCertificate, rejectsClients atomic.Bool
	server                                   *httptest.Server
}

// start returns the path of the API server's egress configuration.
func (k *kubeletBehindFirewall) start(t *testing.T) string {
	k.server = httptest.NewUnstartedServer(http.HandlerFunc(k.serveKubelet))
	k.server.EnableHTTP2 = true
	k.server.Config.ErrorLog = log.New(io.Discard, "", 0)
	k.server.TLS = &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		if k.lacksCertificate.Load() {
			return nil, errors.New("no serving certificate available for the kubelet")
		}
		return nil, nil
	}}
	k.server.StartTLS()
	t.Cleanup(k.server.Close)

	dir := t.TempDir()
	socket, config := filepath.Join(dir, "s"), filepath.Join(dir, "egress.yaml")
	listener, err := net.Listen("unix", socket)
	require.NoError(t, err)
	tunnel := &httptest.Server{Listener: listener, Config: &http.Server{Handler: http.HandlerFunc(k.serveTunnel)}}
	tunnel.Start()
	t.Cleanup(tunnel.Close)
	require.NoError(t, os.WriteFile(config, fmt.Appendf(nil, `apiVersion: apiserver.k8s.io/v1beta1
kind: EgressSelectorConfiguration
egressSelections:
  - name: cluster
    connection: {proxyProtocol: HTTPConnect, transport: {uds: {udsName: %q}}}
`, socket), 0o600))
	return config
}

func (k *kubeletBehindFirewall) serveKubelet(w http.ResponseWriter, r *http.Request) {
	switch {
	case k.rejectsClients.Load():
		http.Error(w, "Unauthorized", http.StatusUnauthorized)
	case r.URL.Path != "/healthz":
		http.Error(w, "pod does not exist", http.StatusNotFound)
	}
}

func (k *kubeletBehindFirewall) serveTunnel(w http.ResponseWriter, _ *http.Request) {
	client, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	defer client.Close()
	if k.closed.Load() {
		_, _ = io.Copy(io.Discard, client)
		return
	}
	kubelet, err := net.Dial("tcp", k.server.Listener.Addr().String())
	if err != nil {
		return
	}
	_, _ = io.WriteString(client, "HTTP/1.1 200 OK\r\n\r\n")
	go func() {
		_, _ = io.Copy(kubelet, client)
		_ = kubelet.Close()
	}()
	_, _ = io.Copy(client, kubelet)
}

func TestKubeletPath(t *testing.T) {
	t.Parallel()
	const address = "127.0.75.247"
	var kubelet kubeletBehindFirewall
	w := withSecrets(t)
	w.server = harness.StartAPIServerWith(t, w.secrets, address, harness.StartEtcd(t, w.secrets, address), "--egress-selector-config-file="+kubelet.start(t))
	api := w.secrets.Client(t, w.server.URL())
	for name, ip := range map[string]string{"w-1": "192.0.2.10", "local": "127.0.0.1"} {
		node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}}
		node.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: ip}}
		_, err := api.CoreV1().Nodes().Create(t.Context(), node, metav1.CreateOptions{})
		require.NoError(t, err)
	}
	client, err := kube.New(kube.Options{Servers: []string{w.server.Address()}, CA: w.secrets.CA(), Certificate: func() (tls.Certificate, error) {
		return tls.X509KeyPair(w.secrets.Issue(t, "ichor", []string{"system:masters"}))
	}})
	require.NoError(t, err)
	reach := func(node string) (string, error) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		return client.ReachKubelet(ctx, node)
	}
	problem := func() string {
		problem, err := reach("w-1")
		require.NoError(t, err)
		return problem
	}
	ordinaryRequest := func() error {
		return api.CoreV1().RESTClient().Get().AbsPath("/api/v1/nodes/w-1/proxy/healthz").Do(t.Context()).Error()
	}
	require.Empty(t, problem())

	require.NoError(t, ordinaryRequest())
	kubelet.closed.Store(true)
	require.NoError(t, ordinaryRequest(), "an established connection hides the firewall")
	require.Equal(t, "the connection timed out", problem())
	kubelet.closed.Store(false)

	kubelet.lacksCertificate.Store(true)
	require.Contains(t, problem(), "tls: internal error")
	kubelet.lacksCertificate.Store(false)

	kubelet.rejectsClients.Store(true)
	require.Equal(t, "the kubelet replied with 401 Unauthorized", problem())
	kubelet.rejectsClients.Store(false)
	require.Empty(t, problem())

	for _, untried := range []string{"local", "absent"} {
		_, err = reach(untried)
		require.ErrorContains(t, err, "did not try the kubelet")
	}
	w.server.Kill()
	_, err = reach("w-1")
	require.Error(t, err, "a dead API server says nothing about the kubelet")
}
