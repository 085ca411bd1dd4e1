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
ichor init fleet --cluster lab --ci none --age-identity-out key --backup-to backups --approve \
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

// largeFleet is a script that commits a new fleet of $1 machines, and then sets a sysctl on all.
const largeFleet = `
machines=
for n in $(seq "$1"); do
  role=worker; [ "$n" -gt 3 ] || role=control-plane
  machines="$machines --$role m-$n=10.0.$((n / 250)).$((n % 250 + 1)),$(printf '00000000-0000-4000-8000-%012d' "$n")"
done
ichor init fleet --cluster lab --ci none --age-identity-out key --backup-to backups --approve --endpoint https://10.1.0.1:6443 $machines
cd fleet
git init -q
git add -A
git -c user.name=bench -c user.email=bench@example.com -c commit.gpgsign=false commit -qm fleet
echo '  patches: {all: [{inline: {machine: {sysctls: {vm.swappiness: "10"}}}}]}' >> clusters/lab/cluster.yaml
`

// BenchmarkPlanCommand plans one sysctl for every machine.
func BenchmarkPlanCommand(b *testing.B) { comparePlans(b, largeFleet, "machines") }

// BenchmarkPlanEncrypted plans a change that adds many encrypted values.
func BenchmarkPlanEncrypted(b *testing.B) { comparePlans(b, encryptedFleet, "values") }

// comparePlans runs the whole command on the fleets that a script writes for 100 and 1,000 of a unit.
func comparePlans(b *testing.B, script, unit string) {
	bin, folders := b.TempDir(), map[string]string{}
	succeed(b, "GOBIN="+bin, "go", "install", "-ldflags=-s", "ichor.maesh.dev/cmd/ichor")
	b.Setenv("PATH", bin+string(os.PathListSeparator)+os.Getenv("PATH"))
	b.Setenv("ICHOR_CONFIG", "none")
	for _, count := range []string{"100", "1000"} {
		folder := b.TempDir()
		succeed(b, "", "sh", "-ec", fmt.Sprintf("cd %q", folder)+script, "sh", count)
		folders[count+"_"+unit] = folder
	}
	alternate(b, []string{"100_" + unit, "1000_" + unit}, func(name string) *exec.Cmd {
		command := exec.Command(filepath.Join(bin, "ichor"), "plan", "--base", "HEAD", "--age-identity", filepath.Join(folders[name], "key"))
		command.Dir = filepath.Join(folders[name], "fleet")
		return command
	})
}
