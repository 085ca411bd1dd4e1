package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

const benchTalconfig = `clusterName: bench
endpoint: https://10.0.0.1:6443
talosVersion: v1.13.6
kubernetesVersion: v1.36.2
patches: ["machine: {sysctls: {vm.swappiness: '1'}}"]
nodes:
`

const benchNode = `- hostname: node-%d
  ipAddress: %[2]s
  controlPlane: %[3]t
  installDisk: /dev/sda
  networkInterfaces: [{interface: eth0, addresses: [%[2]s/16], routes: [{gateway: 10.0.0.254}]}]
`

// BenchmarkImportCommand imports machines that each need a patch of their own.
func BenchmarkImportCommand(b *testing.B) {
	bin := b.TempDir()
	succeed(b, "GOBIN="+bin, "go", "install", "-ldflags=-s", "ichor.maesh.dev/cmd/ichor")
	var names []string
	for _, machines := range []int{10, 100, 1000} {
		name, text := fmt.Sprintf("%d machines", machines), []byte(benchTalconfig)
		for i := range machines {
			text = fmt.Appendf(text, benchNode, i, fmt.Sprintf("10.0.%d.%d", 1+i/250, 1+i%250), i < 3)
		}
		if err := os.WriteFile(filepath.Join(bin, name+".yaml"), text, 0o600); err != nil {
			b.Fatal(err)
		}
		names = append(names, name)
	}
	// Generating the RSA key of new secrets takes a random time, so all runs share one bundle.
	bundle := makeBundle(b)
	alternate(b, names, func(name string) *exec.Cmd {
		out := b.TempDir()
		return exec.Command(filepath.Join(bin, "ichor"), "import", "talhelper", filepath.Join(bin, name+".yaml"), "--offline",
			"--secret-file", bundle, "--out", filepath.Join(out, "fleet"), "--age-identity-out", filepath.Join(out, "key"))
	})
}
