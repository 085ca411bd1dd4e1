package backupcmd

import (
	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
)

func BackupCommand(a *cli.App, now *cobra.Command) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "backup",
		Short: "Take, list, download, upload, verify and test etcd snapshots",
		Long: `Except for 'now', these commands need only the bucket and the cluster's secrets bundle. They work
without an agent, a cluster or a state.

They find the bucket in a checkout (--fleet, --cluster, --backup) or in flags (--from, --bundle). If
the backup has no credentials, they use the AWS_* variables.`,
	}
	cmd.AddCommand(backupListCommand(a), now, backupGetCommand(a), backupPutCommand(a), backupVerifyCommand(a), backupDrillCommand(a))
	return cmd
}
