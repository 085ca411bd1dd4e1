package accesscmd

import (
	"fmt"
	"strings"
	"time"

	clientconfig "github.com/siderolabs/talos/pkg/machinery/client/config"
	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/secretbundle"
)

// talosconfigFlags are the command line of talosconfig.
type talosconfigFlags struct {
	fleet      string
	identities []string
	role       string
	life       time.Duration
	nextCA     bool
	out        string
}

func TalosconfigCommand(a *cli.App) *cobra.Command {
	f := &talosconfigFlags{}
	cmd := &cobra.Command{
		Use:   "talosconfig CLUSTER",
		Short: "Create a short-lived talosconfig",
		Long: `Issues a client certificate from the cluster's Talos CA. Files are written with mode 0600. The
certificate can be revoked only by rotating the CA.

The roles are reader (read-only), operator (reboots and service restarts), etcd-backup (snapshots)
and admin (full access).`,
		Example: `  ichor talosconfig prod --fleet . --age-identity key.txt --out ~/prod.talosconfig
  talosctl --talosconfig ~/prod.talosconfig get members`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error { return talosconfig(a, cmd, f, args[0]) },
	}
	flags := cmd.Flags()
	flags.StringVar(&f.fleet, "fleet", ".", "checkout of the fleet repository")
	flags.StringSliceVar(&f.identities, "age-identity", nil, "age identity or SSH key file that decrypts secrets (may be repeated)")
	flags.StringVar(&f.role, "role", "reader", "reader, operator, etcd-backup or admin")
	flags.DurationVar(&f.life, "ttl", time.Hour, "lifetime of the certificate, at most 24h")
	flags.BoolVar(&f.nextCA, "next-ca", false, "use the CA of the next secrets bundle, during a rotation (default: ask the control planes)")
	flags.StringVar(&f.out, "out", "", "output file (default: standard output, unless it is a terminal)")
	return cmd
}

func talosconfig(a *cli.App, cmd *cobra.Command, f *talosconfigFlags, name string) error {
	if err := a.KeyNeedsFile(f.out, "talosconfig"); err != nil {
		return err
	}
	role, err := parseRole(f.role)
	if err != nil {
		return failure.New(err, "use reader, operator, etcd-backup or admin")
	}
	fleet, _, bundle, err := a.OpenCluster(cmd, f.fleet, name, f.identities, f.nextCA, secretbundle.AuthorityTalos)
	if err != nil {
		return err
	}
	options := secretbundle.TalosconfigOptions{Cluster: name, Role: role, Life: f.life, Now: a.Clock.Now()}
	for _, machine := range fleet.MachinesOf(name) {
		options.Nodes = append(options.Nodes, machine.Spec.Endpoint)
		if machine.Spec.Role == schema.RoleControlPlane && machine.Spec.Approved {
			options.Endpoints = append(options.Endpoints, machine.Spec.Endpoint)
		}
	}
	text, err := bundle.Talosconfig(options)
	if err != nil {
		return failure.New(err, "")
	}
	return a.WriteCredential(cli.Credential{Out: f.out, What: "talosconfig", Cluster: name, Life: f.life, Text: text, Replaces: onlyCluster,
		Merge: "and merge it with 'talosctl config merge'"})
}

func onlyCluster(text []byte, name string) bool {
	parsed, err := clientconfig.FromBytes(text)
	if err != nil || len(parsed.Contexts) != 1 {
		return false
	}
	return parsed.Contexts[name] != nil
}

// parseRole takes a role with or without Talos's own prefix.
func parseRole(text string) (secretbundle.Role, error) {
	switch strings.TrimPrefix(text, "os:") {
	case "reader":
		return secretbundle.RoleReader, nil
	case "operator":
		return secretbundle.RoleOperator, nil
	case "etcd-backup", "etcd:backup":
		return secretbundle.RoleEtcdBackup, nil
	case "admin":
		return secretbundle.RoleAdmin, nil
	}
	return "", fmt.Errorf("unknown role %q", text)
}
