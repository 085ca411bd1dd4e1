package e2e

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/support/tier"
	"ichor.maesh.dev/test/talossim"
)

// terraformGuide is a user who follows that guide. terraform_data stands in for all resources, so no provider is needed.
type terraformGuide struct {
	laptop
	text string
}

func newTerraformGuide(t *testing.T, first string, workers int) terraformGuide {
	tier.Program(t, "tofu")
	tier.Program(t, "ssh-keygen")
	t.Parallel()
	text, err := os.ReadFile("../../docs/terraform.md")
	require.NoError(t, err)
	vms := []talossim.NodeSpec{{Name: "cp-1", Role: talossim.ControlPlane, Installed: true}} // They boot a disk image.
	for n := range workers {
		vms = append(vms, talossim.NodeSpec{Name: fmt.Sprint("w-", n+1), Role: talossim.Worker, Installed: true})
	}
	l := newLaptop(newWorldOf(t, talossim.Options{Platform: talossim.NoCloud, First: first, Nodes: vms}))
	l.env = append(l.env, "ICHOR_YES=true", "TF_CLI_ARGS_apply=-auto-approve")
	l.run(0, "mkdir ~/.ssh; ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519")
	return terraformGuide{l, string(text)}
}

// follow runs the commands below a heading, with each old text replaced by the next argument.
func (g terraformGuide) follow(heading string, oldNew ...string) string {
	g.t.Helper()
	_, section, found := strings.Cut(g.text, "## "+heading+"\n")
	require.True(g.t, found, heading)
	commands := strings.NewReplacer(oldNew...).Replace(regexp.MustCompile(`\n\n(    .*\n)+`).FindString(section))
	require.NotContains(g.t, commands, "10.0.0.", "the commands would contact some other host")
	return g.run(0, commands)
}

func TestTerraformGuide_NewCluster(t *testing.T) {
	g := newTerraformGuide(t, "127.0.182.1", 2)
	const vms = `
resource "terraform_data" "vm" {
  count = %d
  input = "127.0.182.${count.index + 1}"
}
locals {
  endpoint       = terraform_data.vm[0].output
  control_planes = { cp-1 = terraform_data.vm[0].output }
  workers        = { for n, vm in terraform_data.vm : "w-${n}" => vm.output if n > 0 }
}
`
	g.writeFile("outputs.tf", regexp.MustCompile("(?s)```hcl\n(.*?)```").FindStringSubmatch(g.text)[1])
	g.writeFile("main.tf", fmt.Sprintf(vms, 2))
	g.shown("docs/terraform.md#Create a cluster", g.follow("Create a cluster"))
	g.run(0, "grep nocloud-installer ~/fleet/clusters/prod/cluster.yaml")

	g.writeFile("main.tf", fmt.Sprintf(vms, 3))
	require.Contains(t, g.follow("Add a VM", "10.0.0.22", "127.0.182.3"), "Healthy: 3 of 3")
}

func TestTerraformGuide_ExistingCluster(t *testing.T) {
	tier.Program(t, "talosctl")
	g := newTerraformGuide(t, "127.0.182.11", 1)
	g.createWithTalosctl()
	g.writeFile("main.tf", `resource "terraform_data" "vm" { count = 2 }`)
	g.writeFile("talos.tf", `
resource "terraform_data" "cluster" { input = sensitive(file("talosconfig")) }
resource "terraform_data" "node" { count = 2 }
resource "terraform_data" "etcd" {}
output "talosconfig" {
  value     = terraform_data.cluster.output
  sensitive = true
}
`)
	g.run(0, "tofu apply")
	boot := g.farm.Node("w-1").BootID()

	require.Regexp(t, `(?s)nocloud-installer.*sync: observed.*DiffersFromGit`, g.follow("Import a cluster"))
	g.follow("Forget the Talos resources",
		"talos_machine_configuration_apply", "terraform_data", "talos_machine_bootstrap", "terraform_data", "talos_machine_secrets", "terraform_data")
	g.run(0, "rm talos.tf")
	g.follow("Delete their blocks")
	g.run(0, "sed -i '/mode: observe/d' ~/fleet/clusters/prod/cluster.yaml")
	require.Regexp(t, `(?s)Healthy: 2 of 2.*sync: success`, g.follow("Take control"))
	require.Equal(t, boot, g.farm.Node("w-1").BootID())
}
