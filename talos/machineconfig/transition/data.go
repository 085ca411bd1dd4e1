package transition

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"
)

// HarmsOnlyData reports whether the danger is one to Nodes, Services and pods, which a cluster
// lacks until its etcd has started.
func (d Danger) HarmsOnlyData() bool { return slices.Contains(Network, d.Name) }

// NetworksOf identifies the pod network, the service network and the DNS domain of a config.
func NetworksOf(c config.Provider) string {
	var text string
	if network := c.K8sNetworkConfig(); network != nil {
		text = fmt.Sprintln(network.PodCIDRs(), network.ServiceCIDRs(), network.DNSDomain())
	}
	return fmt.Sprintf("%.8x", sha256.Sum256([]byte(text)))
}
