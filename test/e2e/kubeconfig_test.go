package e2e

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"github.com/oauth2-proxy/mockoidc"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/kube/harness"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/tier"
)

// The real kubectl uses both kinds of kubeconfig on the real API server. A script stands in for
// the kubelogin plugin, which needs a browser.
func TestLong_KubeconfigWithKubectl(t *testing.T) {
	t.Parallel()
	tier.Program(t, "kubectl")
	harness.Servers(t)
	const address = "127.0.227.1"
	w := &world{t: t, program: program, dir: t.TempDir(), printed: &transcript{}, identity: fleettest.NewKey(), bundle: fleettest.Bundle()}
	for _, dir := range []string{"tmp", "bin", "fleet"} {
		require.NoError(t, os.Mkdir(w.path(dir), 0o700))
	}
	plain, err := w.bundle.Marshal()
	require.NoError(t, err)
	w.writeFile("age.key", w.identity.String())
	w.writeFile("fleet/secrets.age", w.seal(plain))
	w.writeFile("fleet/cluster.yaml", fleettest.Cluster("prod", fleettest.ID(w.bundle), address, 1))
	secrets := harness.ReadSecrets(t, plain)
	pair, err := tls.X509KeyPair(secrets.Issue(t, "provider", nil, "127.0.0.1"))
	require.NoError(t, err)
	provider := startProvider(t, pair)
	w.writeFile("ca.crt", string(secrets.CA()))
	harness.StartAPIServerWith(t, secrets, address, harness.StartEtcd(t, secrets, address), "--oidc-issuer-url="+provider.Issuer(),
		"--oidc-client-id=kubernetes", "--oidc-ca-file="+w.path("ca.crt"), "--oidc-username-claim=email", "--oidc-groups-claim=groups")

	write := func(flags ...string) {
		t.Helper()
		got := w.ichorIn(w.path("fleet"), append([]string{"kubeconfig", "prod", "--age-identity", "../age.key", "--out", "../kubeconfig"}, flags...)...)
		require.Zero(t, got.code, got.err)
		text, err := os.ReadFile(w.path("kubeconfig"))
		require.NoError(t, err)
		require.NotRegexp(t, "client-key|client-certificate|token:|client-secret", string(text))
	}
	whoami := func() (string, error) {
		cmd := exec.Command("kubectl", "--kubeconfig", w.path("kubeconfig"), "auth", "whoami")
		cmd.Dir, cmd.Env = w.path("tmp"), append(w.environment(), "PATH="+w.path("bin")+":"+os.Getenv("PATH"))
		out, err := cmd.CombinedOutput()
		return strings.Join(strings.Fields(string(out)), " "), err
	}
	expect := func(want string) {
		t.Helper()
		got, err := whoami()
		require.NoError(t, err, got)
		require.Contains(t, got, want)
	}

	write("--exec", "--user", "alice", "--group", "on-call")
	expect("Username alice Groups [on-call system:authenticated]")
	cached, err := filepath.Glob(w.path("home/.cache/ichor/kubectl/*"))
	require.NoError(t, err)
	require.Len(t, cached, 1)
	require.NoError(t, os.Rename(w.path("age.key"), w.path("away.key")))
	expect("Username alice")

	// A certificate that is about to expire is renewed, which needs the identity.
	var credential map[string]any
	text, err := os.ReadFile(cached[0])
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(text, &credential))
	credential["status"].(map[string]any)["expirationTimestamp"] = time.Now().Add(time.Minute)
	text, err = json.Marshal(credential)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(cached[0], text, 0o600))
	got, err := whoami()
	require.Error(t, err)
	require.Contains(t, got, w.path("age.key"))
	require.NoError(t, os.Rename(w.path("away.key"), w.path("age.key")))
	expect("Username alice")
	require.NoError(t, os.Rename(w.path("age.key"), w.path("away.key")))
	expect("Username alice")
	require.NoError(t, os.Rename(w.path("away.key"), w.path("age.key")))

	write("--exec", "--user", "nobody", "--group=")
	expect("Username nobody Groups [system:authenticated]")

	token, err := provider.Keypair.SignJWT(jwt.MapClaims{"iss": provider.Issuer(), "aud": "kubernetes", "sub": "1", "exp": time.Now().Add(time.Hour).Unix(),
		"email": "bob@example.com", "email_verified": true, "groups": []string{"platform"}})
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(w.path("bin/kubectl-oidc_login"), fmt.Appendf(nil, `#!/bin/sh
[ "$*" = "get-token --oidc-issuer-url=%s --oidc-client-id=kubernetes --oidc-extra-scope=email" ] || exit 1
echo '{"apiVersion": "client.authentication.k8s.io/v1", "kind": "ExecCredential", "status": {"token": "%s"}}'
`, provider.Issuer(), token), 0o700))
	write("--oidc-issuer", provider.Issuer(), "--oidc-client-id", "kubernetes")
	harness.Eventually(t, "the API server has discovered the provider", func() error {
		_, err := whoami()
		return err
	})
	expect("Username bob@example.com Groups [platform system:authenticated]")
}

func startProvider(t *testing.T, certificate tls.Certificate) *mockoidc.MockOIDC {
	provider, err := mockoidc.NewServer(nil)
	require.NoError(t, err)
	config := &tls.Config{Certificates: []tls.Certificate{certificate}}
	listener, err := tls.Listen("tcp", "127.0.0.1:0", config)
	require.NoError(t, err)
	require.NoError(t, provider.Start(listener, config))
	t.Cleanup(func() { _ = provider.Server.Close() })
	return provider
}
