package setupcmd

import (
	"fmt"
	"net/url"

	"ichor.maesh.dev/cmd/ichor/internal/author/scaffold"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/schema"
)

// chooseNetworks avoids the cluster's endpoint, its virtual IP and every known address of a machine.
func chooseNetworks(a *cli.App, endpoint, vip string, machines []initMachine, patched initPatches) (scaffold.Networks, error) {
	hosts := []string{vip}
	if u, err := url.Parse(endpoint); err == nil {
		hosts = append(hosts, u.Hostname())
	}
	for _, m := range machines {
		hosts = append(hosts, schema.MachineSpec{Endpoint: m.endpoint}.Host())
		hosts = append(hosts, m.seen.Addresses...)
	}
	networks, err := scaffold.ChooseNetworks(hosts)
	if err != nil {
		return networks, failure.New(err, "run init with fewer machines, set spec.network, and add the others with 'ichor discover'")
	}
	if patched.setEverywhere("cluster network podSubnets", "KubeNetworkConfig podSubnets") {
		networks.PodSubnet = ""
	}
	if patched.setEverywhere("cluster network serviceSubnets", "KubeNetworkConfig serviceSubnets") {
		networks.ServiceSubnet = ""
	}
	if networks.PodSubnet != "" {
		fmt.Fprintf(a.Err, "Using the pod network %s, because %s.\n", networks.PodSubnet, networks.Reason())
	}
	if networks.ServiceSubnet != "" {
		fmt.Fprintf(a.Err, "Using the service network %s, because %s.\n", networks.ServiceSubnet, networks.Reason())
	}
	return networks, nil
}
