package main

import (
	"fmt"
	"os"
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
	succeed(b, "GOBIN="+bin, "go", "install", "ichor.maesh.dev/cmd/ichor")
	for _, machines := range []int{10, 100, 1000} {
		b.Run(fmt.Sprintf("%d machines", machines), func(b *testing.B) {
			dir, text := b.TempDir(), []byte(benchTalconfig)
			for i := range machines {
				text = fmt.Appendf(text, benchNode, i, fmt.Sprintf("10.0.%d.%d", 1+i/250, 1+i%250), i < 3)
			}
			if err := os.WriteFile(filepath.Join(dir, "talconfig.yaml"), text, 0o600); err != nil {
				b.Fatal(err)
			}
			// The process ID gives each run its own output.
			fastest(b, "sh", "-c", `cd "$1" && exec "$0" import talhelper talconfig.yaml --new-secrets --out $$ --age-identity-out $$.key`,
				filepath.Join(bin, "ichor"), dir)
		})
	}
}
