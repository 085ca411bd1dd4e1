package setupcmd

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"ichor.maesh.dev/cmd/ichor/internal/author/approval"
	"ichor.maesh.dev/cmd/ichor/internal/author/discovery"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/internal/network/nodeproxy"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
)

// maxWipedProbes bounds how many approved machines are probed at once.
const maxWipedProbes = 32

// nameWipedMachines prints the commands that approve wiped machines again, and reports whether there
// are any. --all must not include them: it would reinstall removed machines, and with --yes it would
// send the secrets to whatever has taken a machine's address.
func nameWipedMachines(ctx context.Context, a *cli.App, fleet *schema.Fleet, f *approveFlags) bool {
	machines := approval.Approved(fleet, f.cluster)
	outdated := make([]bool, len(machines))
	var probes errgroup.Group
	probes.SetLimit(maxWipedProbes)
	for n, m := range machines {
		probes.Go(func() error {
			outdated[n] = approval.Outdated(m, approval.Locate(m, func(address string) talos.Observation {
				return discovery.ObserveMaintenance(nodeproxy.Select(ctx, m.Spec.ClusterRef.Name), a.Clock, address).Observation
			}))
			return nil
		})
	}
	_ = probes.Wait() // No probe returns an error.
	byCluster := map[string][]string{}
	for n, m := range machines {
		if outdated[n] {
			byCluster[m.Spec.ClusterRef.Name] = append(byCluster[m.Spec.ClusterRef.Name], m.Metadata.Name)
		}
	}
	for _, cluster := range slices.Sorted(maps.Keys(byCluster)) {
		names := byCluster[cluster]
		fmt.Fprintf(a.Err, "Approved before, but in maintenance mode with a new fingerprint: %s\n", strings.Join(names, ", "))
		cli.PrintCommand(a.Err, "To install them again, run:\n  ichor approve %s --cluster %s --push", strings.Join(names, " "), cluster)
	}
	return len(byCluster) > 0
}
