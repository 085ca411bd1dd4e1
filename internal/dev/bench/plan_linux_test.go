package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// encryptedFleet is a script that commits a new fleet, and then adds a patch of $1 encrypted annotations.
const encryptedFleet = `
ichor init fleet --cluster lab --ci none --age-identity-out key --approve \
  --control-plane cp-1=192.0.2.11,00000000-0000-4000-8000-000000000011 \
  --worker w-1=192.0.2.21,00000000-0000-4000-8000-000000000021
cd fleet
git init -q
git add -A
git -c user.name=bench -c user.email=bench@example.com -c commit.gpgsign=false commit -qm fleet
{ printf 'apiVersion: v1alpha1\nkind: KubeNodeConfig\nannotations:\n'; seq "$1" | sed 's|.*|    example.com/key-&: private-value-&|'; } |
  ichor secrets seal - --out clusters/lab/site.age
echo '  patches: {all: [{file: site.age}]}' >> clusters/lab/cluster.yaml
`

// BenchmarkPlanEncrypted plans a change that adds many encrypted values.
func BenchmarkPlanEncrypted(b *testing.B) {
	bin, folders := b.TempDir(), map[string]string{}
	succeed(b, "GOBIN="+bin, "go", "install", "-ldflags=-s", "ichor.maesh.dev/cmd/ichor")
	b.Setenv("PATH", bin+string(os.PathListSeparator)+os.Getenv("PATH"))
	b.Setenv("ICHOR_CONFIG", "none")
	for _, count := range []string{"100", "1000"} {
		folder := b.TempDir()
		succeed(b, "", "sh", "-ec", fmt.Sprintf("cd %q", folder)+encryptedFleet, "sh", count)
		folders[count+"_values"] = folder
	}
	alternate(b, []string{"100_values", "1000_values"}, func(name string) *exec.Cmd {
		command := exec.Command(filepath.Join(bin, "ichor"), "plan", "--base", "HEAD", "--age-identity", filepath.Join(folders[name], "key"))
		command.Dir = filepath.Join(folders[name], "fleet")
		return command
	})
}
