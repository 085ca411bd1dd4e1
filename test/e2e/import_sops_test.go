package e2e

import (
	"os"
	"os/exec"
	"testing"

	"filippo.io/age"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/tier"
)

func TestImportTalhelper_SOPS(t *testing.T) {
	tier.Program(t, "sops")
	w := &world{t: t, whole: t, program: program, dir: t.TempDir(), printed: &transcript{}}
	require.NoError(t, os.Mkdir(w.path("tmp"), 0o700))
	key, err := age.GenerateX25519Identity()
	require.NoError(t, err)
	bundle := fleettest.Bundle()
	secrets, err := bundle.Marshal()
	require.NoError(t, err)
	for name, text := range map[string]string{
		"talsecret.sops.yaml": string(secrets),
		"talenv.sops.yaml":    "NAME: canary-name",
		"time.yaml":           "machine: {time: {servers: [canary-time]}}",
	} {
		w.writeFile(name, text)
		out, err := exec.Command("sops", "--encrypt", "--in-place", "--age", key.Recipient().String(), w.path(name)).CombinedOutput()
		require.NoError(t, err, "%s", out)
	}
	w.writeFile("talconfig.yaml", `{clusterName: lab, endpoint: "https://10.0.0.1:6443", talosVersion: v1.13.6, kubernetesVersion: v1.36.2,
  patches: ["@time.yaml"], nodes: [{hostname: cp, ipAddress: 10.0.0.1, controlPlane: true, installDisk: /dev/sda, certSANs: [$NAME]}]}`)
	args := []string{"import", "talhelper", "talconfig.yaml", "--offline", "--out", "fleet", "--age-identity-out", "key"}

	t.Setenv("HOME", w.dir)
	require.Contains(t, w.ichor(args...).err, "talenv.sops.yaml: sops cannot decrypt")
	require.NoDirExists(t, w.path("fleet"))

	t.Setenv("SOPS_AGE_KEY", key.String())
	imported := w.ichor(args...)
	require.Zero(t, imported.code, imported.err)
	render := []string{"render", "cp", "--fleet", "fleet", "--age-identity", "key"}
	redacted, full := w.ichor(render...).out, w.ichor(append(render, "--show-secrets")...).out
	require.Contains(t, redacted, "hostname: cp")
	for _, secret := range []string{"canary-name", "canary-time", bundle.SealingMaterial().ClusterSecret} {
		require.Contains(t, full, secret)
		require.NotContains(t, redacted+imported.out+imported.err, secret)
	}
}
