package acceptance

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/testing/s3gateway"
)

const (
	clusterName = "acceptance"
	clusterDir  = "fleet/clusters/" + clusterName + "/"
)

// initFleet creates the fleet repository and the operator's keys.
func (c *cluster) initFleet(t *testing.T, endpoint string) {
	args := append([]string{"init", "fleet", "--endpoint", endpoint}, strings.Fields(*initFlag)...)
	// These come last, so that the extra flags cannot replace the disk that was confirmed.
	args = append(args, "--cluster", clusterName, "--age-identity-out", "age.key", "--approve", "--install-disk", *diskFlag)
	for i, m := range c.machines {
		role := "--control-plane"
		if i >= controlPlaneCount {
			role = "--worker"
		}
		args = append(args, role, fmt.Sprintf("%s=%s,%s", m.name, m.address, m.uuid))
	}
	c.ichor(t, args...)
	declared, err := os.ReadDir(c.path(clusterDir + "machines"))
	require.NoError(t, err)
	require.Len(t, declared, len(c.machines), "INIT_FLAGS must not add machines")
	for _, m := range c.machines {
		c.appendTo(t, m.file(), "  install: {wipe: true}\n")
	}
	c.setAPIServerArgs(t, "")
	c.appendTo(t, clusterDir+"cluster.yaml", "  patches:\n    controlPlane: [{file: patches/apiserver.yaml}]\n")
	if *patchFlag != "" {
		patch, err := os.ReadFile(*patchFlag)
		require.NoError(t, err)
		c.write(t, clusterDir+"patches/site.yaml", string(patch))
		c.appendTo(t, clusterDir+"cluster.yaml", "    all: [{file: patches/site.yaml}]\n")
	}

	c.git(t, "init", "--quiet", "--bare", "--initial-branch=main", c.path("fleet.git"))
	c.git(t, "init", "--quiet", "--initial-branch=main")
	c.git(t, "remote", "add", "origin", c.path("fleet.git"))
	c.git(t, "config", "user.name", "Acceptance run")
	c.git(t, "config", "user.email", "acceptance@example.com")
	c.run(t, "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", "operator.key")
	c.write(t, "allowed_signers", `acceptance@example.com namespaces="ichor-*@`+clusterName+`" `+c.read(t, "operator.key.pub"))
}

// startBucket serves S3 on this host, for the state and the backups.
func (c *cluster) startBucket(t *testing.T) {
	options := s3gateway.Options{Dir: c.path("s3"), Access: rand.Text(), Secret: rand.Text(), Buckets: []string{"state", "backups"}}
	server, err := s3gateway.StartChild(t.Context(), options)
	require.NoError(t, err)
	t.Cleanup(server.Stop)
	c.s3 = server.Endpoint
	c.write(t, "s3.json", fmt.Sprintf(`{"accessKeyID": %q, "secretAccessKey": %q}`, options.Access, options.Secret))
}

func (c *cluster) setAPIServerArgs(t *testing.T, args string) {
	c.write(t, clusterDir+"patches/apiserver.yaml", "cluster: {apiServer: {extraArgs: {"+args+"}}}\n")
}

// push validates, commits and pushes the checkout.
func (c *cluster) push(t *testing.T, subject string) {
	t.Helper()
	c.ichor(t, "validate", "fleet")
	c.git(t, "add", "--all")
	c.git(t, "commit", "--quiet", "-m", subject)
	c.git(t, "push", "--quiet", "--set-upstream", "origin", "main")
}

func (c *cluster) git(t *testing.T, args ...string) {
	t.Helper()
	c.run(t, "git", append([]string{"-C", "fleet"}, args...)...)
}

func (c *cluster) read(t *testing.T, name string) string {
	data, err := os.ReadFile(c.path(name))
	require.NoError(t, err)
	return string(data)
}

func (c *cluster) write(t *testing.T, name, text string) {
	require.NoError(t, os.MkdirAll(filepath.Dir(c.path(name)), 0o700))
	require.NoError(t, os.WriteFile(c.path(name), []byte(text), 0o600))
}

func (c *cluster) appendTo(t *testing.T, name, text string) { c.write(t, name, c.read(t, name)+text) }
