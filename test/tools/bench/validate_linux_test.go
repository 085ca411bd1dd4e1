package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// kubeconform is the peer: it checks each document against a JSON Schema, and knows nothing of other documents.
const kubeconform = "github.com/yannh/kubeconform/cmd/kubeconform@v0.7.0"

// BenchmarkValidateCommand runs the default command and its peer over the same 10,000 machines.
func BenchmarkValidateCommand(b *testing.B) {
	bin, fleet := b.TempDir(), b.TempDir()
	for _, program := range []string{"ichor.maesh.dev/cmd/ichor", kubeconform} {
		succeed(b, "GOBIN="+bin, "go", "install", "-ldflags=-s", program)
	}
	schemas := filepath.Join(bin, "schemas")
	succeed(b, "", filepath.Join(bin, "ichor"), "schema", "--dir", schemas)
	lowerNames(b, schemas)
	writeFleet(b, fleet, 100, 100)
	succeed(b, "", "git", "init", "-q", fleet) // Outside a checkout, ichor refuses so many files.
	alternate(b, []string{"ichor", "kubeconform"}, func(name string) *exec.Cmd {
		if name == "ichor" {
			return exec.Command(filepath.Join(bin, name), "validate", fleet)
		}
		return exec.Command(filepath.Join(bin, name), "-schema-location", filepath.Join(schemas, "{{ .ResourceKind }}.json"),
			"-ignore-filename-pattern", "patches/", fleet)
	})
}

const benchLink = `apiVersion: v1alpha1
kind: LinkConfig
name: ${{ values.link }}
addresses:
- address: ${{ machine.host }}/8
`

// BenchmarkValidateValues validates one cluster in which every machine has its own expanded patch.
func BenchmarkValidateValues(b *testing.B) {
	bin, fleets := b.TempDir(), map[string]string{}
	succeed(b, "GOBIN="+bin, "go", "install", "-ldflags=-s", "ichor.maesh.dev/cmd/ichor")
	for _, machines := range []int{1_000, 10_000} {
		fleet := b.TempDir()
		writeFleetOf(b, fleet, 1, machines, strings.Replace(benchCluster, "all.yaml}", "all.yaml, expand: true}", 1),
			benchMachine+"  values: {link: link%[2]d}\n", benchLink)
		succeed(b, "", "git", "init", "-q", fleet)
		fleets[fmt.Sprint(machines, "_machines")] = fleet
	}
	alternate(b, []string{"1000_machines", "10000_machines"}, func(name string) *exec.Cmd {
		return exec.Command(filepath.Join(bin, "ichor"), "validate", fleets[name])
	})
}

func succeed(b *testing.B, environment string, name string, arguments ...string) {
	b.Helper()
	command := exec.Command(name, arguments...)
	command.Env = append(os.Environ(), environment)
	if out, err := command.CombinedOutput(); err != nil {
		b.Fatalf("%s: %v\n%s", name, err, out)
	}
}

// lowerNames gives each schema the name under which the peer looks for it.
func lowerNames(b *testing.B, folder string) {
	entries, err := os.ReadDir(folder)
	if err != nil {
		b.Fatal(err)
	}
	for _, entry := range entries {
		text, err := os.ReadFile(filepath.Join(folder, entry.Name()))
		err = errors.Join(err, os.WriteFile(filepath.Join(folder, strings.ToLower(entry.Name())), text, 0o600))
		if err != nil {
			b.Fatal(err)
		}
	}
}

const benchCluster = `apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosCluster
metadata:
  name: cluster-%[1]d
spec:
  id: a%015[1]x
  endpoint: https://cluster-%[1]d.example.com:6443
  talosVersion: v1.13.6
  kubernetesVersion: v1.36.2
  contract: v1.13
  controlPlane: {count: 3, schedulable: false}
  secrets: {file: secrets.age}
  install: {image: factory.talos.dev/installer/376567988ad370138ad8b2698212367b8edcb69b5fd68c80be1f2ec7d603b4ba, disk: /dev/sda}
  patches: {all: [{file: patches/all.yaml}]}
`

const benchMachine = `apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosMachine
metadata:
  name: m-%[2]d
  labels: {rack: r1}
spec:
  clusterRef: {name: cluster-%[1]d}
  role: %[3]s
  endpoint: 10.%[4]d.%[5]d.%[6]d
  uuid: %08[7]x-0039-4210-8052-b4c04f4d3132
  hostname: m-%[2]d
  approved: true
  approvalDecision: {at: 2026-11-29T10:00:00Z, by: alice@example.com}
`

// writeFleet writes each cluster and machine to a file of its own.
func writeFleet(b *testing.B, folder string, clusters, machines int) {
	writeFleetOf(b, folder, clusters, machines, benchCluster, benchMachine, "machine: {}\n")
}

func writeFleetOf(b *testing.B, folder string, clusters, machines int, clusterText, machineText, patch string) {
	write := func(name, text string) {
		name = filepath.Join(folder, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte(text), 0o600)); err != nil {
			b.Fatal(err)
		}
	}
	for n := range clusters * machines {
		cluster, machine := n/machines, n%machines
		here := fmt.Sprintf("clusters/cluster-%d/", cluster)
		if machine == 0 {
			write(here+"cluster.yaml", fmt.Sprintf(clusterText, cluster))
			write(here+"secrets.age", "")
			write(here+"patches/all.yaml", patch)
		}
		role := "worker"
		if machine < 3 {
			role = "controlplane"
		}
		write(fmt.Sprintf("%smachines/m-%d.yaml", here, machine),
			fmt.Sprintf(machineText, cluster, machine, role, n>>16&255, n>>8&255, n&255, n+1))
	}
}
