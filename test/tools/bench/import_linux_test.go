package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/encoder"
	"github.com/siderolabs/talos/pkg/machinery/config/generate"
	"github.com/siderolabs/talos/pkg/machinery/config/machine"
	"github.com/stretchr/testify/require"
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
			"--secret-file", bundle, "--out", filepath.Join(out, "fleet"), "--age-identity-out", filepath.Join(out, "key"),
			"--backup-to", filepath.Join(out, "backups"))
	})
}

const benchAddress = `apiVersion: v1alpha1
kind: LinkConfig
name: eth0
addresses:
  - address: %s/16
`

const benchVolume = `apiVersion: v1alpha1
kind: UserVolumeConfig
name: data-%d
provisioning: {diskSelector: {match: disk.transport == "nvme"}, minSize: 1GiB}
`

// writeTopf writes a topf repository and its rendered configs. Each machine has a result of a shared
// template, a patch of its own, and a setting that no file explains.
func writeTopf(b *testing.B, dir string, machines int, configs map[bool]string) {
	write := func(name, text string) {
		require.NoError(b, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
		require.NoError(b, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	const resolver = "apiVersion: v1alpha1\nkind: ResolverConfig\nnameservers: [{address: %s}]\n"
	write("all/link.yaml.tpl", fmt.Sprintf(benchAddress, "{{ .Node.IP }}"))
	write("all/dns.yaml", fmt.Sprintf(resolver, "ref+vault://dns"))
	settings := []byte("clusterName: bench\nclusterEndpoint: https://10.0.0.1:6443\ntalosVersion: 1.13.6\nnodes:\n")
	for i := range machines {
		host, address := fmt.Sprint("node-", i), fmt.Sprintf("10.0.%d.%d", 1+i/250, 1+i%250)
		settings = fmt.Appendf(settings, "- {host: %s, ip: %s}\n", host, address)
		volume := fmt.Sprintf(benchVolume, i)
		write("node/"+host+"/volume.yaml", volume)
		write("output/"+host+".yaml", strings.Join([]string{configs[i < 3], fmt.Sprintf(resolver, "10.0.0.53"), fmt.Sprintf(benchAddress, address), volume}, "---\n"))
	}
	write("topf.yaml", string(settings))
}

// BenchmarkImportRendered imports the same configs with and without topf's files.
func BenchmarkImportRendered(b *testing.B) {
	bin := b.TempDir()
	succeed(b, "GOBIN="+bin, "go", "install", "-ldflags=-s", "ichor.maesh.dev/cmd/ichor")
	input, err := generate.NewInput("bench", "https://10.0.0.1:6443", "1.36.2", generate.WithVersionContract(config.TalosVersion1_13),
		generate.WithInstallDisk("/dev/sda"), generate.WithInstallImage("ghcr.io/siderolabs/installer:v1.13.6"))
	require.NoError(b, err)
	configs := map[bool]string{}
	for _, kind := range []machine.Type{machine.TypeControlPlane, machine.TypeWorker} {
		generated, err := input.Config(kind)
		require.NoError(b, err)
		configs[kind.IsControlPlane()], err = generated.EncodeString(encoder.WithComments(encoder.CommentsDisabled))
		require.NoError(b, err)
	}
	var names []string
	sources := map[string][]string{}
	for _, machines := range []int{100, 1000} {
		dir := b.TempDir()
		writeTopf(b, dir, machines, configs)
		topf, plain := fmt.Sprint("topf ", machines), fmt.Sprint("configs ", machines)
		sources[topf] = []string{"import", "topf", dir, "--rendered", filepath.Join(dir, "output")}
		sources[plain] = []string{"import", "configs", filepath.Join(dir, "output")}
		names = append(names, topf, plain)
	}
	alternate(b, names, func(name string) *exec.Cmd {
		out := b.TempDir()
		return exec.Command(filepath.Join(bin, "ichor"),
			append(sources[name], "--out", filepath.Join(out, "fleet"), "--age-identity-out", filepath.Join(out, "key"),
				"--backup-to", filepath.Join(out, "backups"))...)
	})
}
