package validatecmd

import (
	"errors"
	"io"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/secretfile"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/validate"
)

func RenderCommand(a *cli.App) *cobra.Command {
	var dir, cluster string
	var identities []string
	var showSecrets bool
	cmd := &cobra.Command{
		Use:   "render MACHINE",
		Short: "Print the Talos config of a machine",
		Long: `Prints the config that the fleet declares for a machine, approved or not, without contacting it.
Secrets and values of encrypted patches are hidden. With --show-secrets, the output is a complete
config for 'talosctl apply-config'. It does not include the agent's state annotation.`,
		Example: `  ichor render cp-1 --age-identity key.txt
  (umask 077; ichor render cp-1 --age-identity key.txt --show-secrets > ~/cp-1.yaml)`,
		Args: cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			fleet, machine, err := cli.LoadMachine(dir, cluster, args[0], a.Paths)
			if err != nil {
				return err
			}
			own := &schema.Fleet{Clusters: []*schema.TalosCluster{fleet.Cluster(machine.Spec.ClusterRef.Name)}, Machines: []*schema.TalosMachine{machine}}
			if findings := validate.CheckDocuments(own); len(findings) > 0 {
				return failure.New(errors.New(findings[0].String()), "")
			}
			rendered, err := access.Render(fleet, cluster, args[0], identities)
			if err != nil {
				return err
			}
			if showSecrets {
				return secretfile.Print(a.Data(), secretfile.Bytes(rendered.Bytes))
			}
			text, err := rendered.Redacted()
			if err != nil {
				return err
			}
			_, err = io.WriteString(a.Data(), text)
			return err
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&dir, "fleet", ".", "checkout of the fleet repository")
	flags.StringVar(&cluster, "cluster", "", "the cluster, if several have a machine with this name")
	flags.StringSliceVar(&identities, "age-identity", nil, "age identity or SSH key file that decrypts secrets (may be repeated)")
	flags.BoolVar(&showSecrets, "show-secrets", false, "print keys and other secrets")
	return cmd
}
