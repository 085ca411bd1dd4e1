package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"k8s.io/client-go/tools/clientcmd"
)

// BenchmarkExecCredential runs the command that kubectl runs for a kubeconfig written with --exec.
// Its peer is the same program when it only starts and exits.
func BenchmarkExecCredential(b *testing.B) {
	dir := b.TempDir()
	succeed(b, "GOBIN="+dir, "go", "install", "-ldflags=-s", "ichor.maesh.dev/cmd/ichor")
	ichor, fleet, key, file := filepath.Join(dir, "ichor"), filepath.Join(dir, "fleet"), filepath.Join(dir, "key"), filepath.Join(dir, "kubeconfig")
	b.Setenv("XDG_CACHE_HOME", b.TempDir())
	b.Setenv("XDG_CONFIG_HOME", b.TempDir())
	b.Setenv("XDG_STATE_HOME", b.TempDir())
	succeed(b, "", ichor, "init", fleet, "--cluster", "prod", "--age-identity-out", key,
		"--control-plane", "cp-1=127.0.0.1,4c4c4544-0039-3310-8052-b4c04f4a3258")
	succeed(b, "", ichor, "kubeconfig", "prod", "--exec", "--fleet", fleet, "--age-identity", key, "--out", file)
	config, err := clientcmd.LoadFromFile(file)
	if err != nil {
		b.Fatal(err)
	}
	if err := os.Remove(key); err != nil { // Only the cache can answer now.
		b.Fatal(err)
	}
	plugin := config.AuthInfos[config.Contexts[config.CurrentContext].AuthInfo].Exec
	alternate(b, []string{"cached", "version"}, func(name string) *exec.Cmd {
		if name == "cached" {
			return exec.Command(plugin.Command, plugin.Args...)
		}
		return exec.Command(ichor, "version")
	})
}
