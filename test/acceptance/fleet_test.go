package acceptance

import (
	"crypto/rand"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/s3gateway"
)

const (
	clusterName = "acceptance"
	clusterDir  = "fleet/clusters/" + clusterName + "/"
)

// loadBalancerPatch matches what init writes without workers, in a form that an older contract refuses.
var loadBalancerPatch = regexp.MustCompile(`    - inline: # without workers.*\n(?: {8}.*\n)+`)

// initFleet creates and validates the fleet repository and the operator's keys.
func (c *cluster) initFleet(t *testing.T, chosen []step) {
	args := []string{"init", "fleet", "--talos-version", firstTalos, "--kubernetes-version", firstKubernetes, "--endpoint", c.machines[0].apiServerURL()}
	if c.vip != "" {
		args = append(args, "--endpoint", "https://"+net.JoinHostPort(c.vip, "6443"), "--vip-link", c.vipLink)
	}
	args = append(args, "--backup-schedule", scheduleAfterRun())
	args = append(args, strings.Fields(c.initFlags)...)
	// These come last, so that the extra flags cannot replace the disk that was confirmed.
	args = append(args, "--cluster", clusterName, "--age-identity-out", "age.key", "--approve", "--install-disk", c.disk)
	for i, m := range c.machines {
		role := "--control-plane"
		if i >= c.controlPlaneCount {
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
	if c.contract != "" {
		c.setVersion(t, "contract", c.contract)
		c.write(t, clusterDir+"cluster.yaml", loadBalancerPatch.ReplaceAllString(c.read(t, clusterDir+"cluster.yaml"), ""))
	}
	c.addCNI(t)
	c.addPatches(t)
	c.ichor(t, "validate", "fleet")
	c.validateUpgrades(t, chosen)

	c.git(t, "init", "--quiet", "--bare", "--initial-branch=main", c.path("fleet.git"))
	c.git(t, "init", "--quiet", "--initial-branch=main")
	c.git(t, "remote", "add", "origin", c.path("fleet.git"))
	c.git(t, "config", "user.name", "Acceptance run")
	c.git(t, "config", "user.email", "acceptance@example.com")
	c.run(t, "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", "operator.key")
	c.write(t, "allowed_signers", `acceptance@example.com namespaces="ichor-*@`+clusterName+`" `+c.read(t, "operator.key.pub"))
}

// addCNI replaces Flannel.
func (c *cluster) addCNI(t *testing.T) {
	if !c.cni.given() {
		return
	}
	fields := withoutFlannel
	if c.cni.manifest != "" {
		fields += "  initialManifests: []\n"
	}
	c.addToSpec(t, fields)
	if c.cni.manifest != "" {
		c.write(t, "cni.yaml", c.cni.manifest)
		c.ichor(t, "manifests", "add", "cni", "cni.yaml", "--fleet", "fleet")
	}
}

// addPatches gives the cluster the parts of the reference cluster that the settings ask for. It
// leaves spec.patches last in the file, so that a step can append to it.
func (c *cluster) addPatches(t *testing.T) {
	signedKubelet := fleettest.SignedKubeletPatch
	if !c.contractAtLeast("v1.14") {
		signedKubelet = "machine: {kubelet: {extraArgs: {rotate-server-certificates: \"true\"}}}\n"
	}
	var patches string
	if !strings.Contains(c.read(t, clusterDir+"cluster.yaml"), "\n  patches:\n") { // init may have started the list.
		patches = "  patches:\n    controlPlane:\n"
	}
	c.setAPIServerArgs(t, "")
	patches += "    - file: patches/apiserver.yaml\n"
	var all []string
	add := func(name, patch string) {
		c.write(t, clusterDir+"patches/"+name, patch)
		all = append(all, "{file: patches/"+name+"}")
	}
	if c.approver.given() {
		add("kubelet.yaml", signedKubelet)
	}
	if c.volumeDisk != "" {
		add("volume.yaml", fleettest.VolumePatch(clusterName, fmt.Sprintf("disk.dev_path == %q", c.volumeDisk)))
	}
	if c.patch != "" {
		patch, err := os.ReadFile(c.patch)
		require.NoError(t, err, "TALOS_PATCH")
		add("site.yaml", string(patch))
	}
	c.appendTo(t, clusterDir+"cluster.yaml", patches+"    all: ["+strings.Join(all, ", ")+"]\n")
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
	patch := "apiVersion: v1alpha1\nkind: KubeAPIServerConfig\nextraArgs: {" + args + "}\n"
	if !c.contractAtLeast("v1.14") {
		patch = "cluster: {apiServer: {extraArgs: {" + args + "}}}\n"
	}
	c.write(t, clusterDir+"patches/apiserver.yaml", patch)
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
