package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/internal/network/nodeproxy"
)

// offlineCommands contact no machine.
var offlineCommands = []string{
	"completion", "config", "help", "manifests", "policy", "render", "schema", "schematic", "secrets", "validate", "version", cobra.ShellCompRequestCmd,
}

func AddNodeProxy(root *cobra.Command) {
	root.PersistentFlags().StringSlice("node-proxy", nil, "SOCKS5 proxy through which to reach machines, as [CLUSTER=]socks5://HOST:PORT (may be repeated)")
}

// UseNodeProxy puts the routes into the command's context. Commands that find their cluster in
// another way than by --cluster select it themselves.
func UseNodeProxy(cmd *cobra.Command) error {
	entries, _ := cmd.Flags().GetStringSlice("node-proxy") // Completion commands do not parse flags.
	routes, err := nodeproxy.Parse(entries)
	if err != nil {
		return fmt.Errorf("--node-proxy: %w", err)
	}
	cluster, _ := cmd.Flags().GetString("cluster") // Not every command has it.
	cmd.SetContext(nodeproxy.Select(nodeproxy.With(cmd.Context(), routes), cluster))
	return nil
}
