package render

import (
	"cmp"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
)

// legacyHostname sets the hostname in the machine config itself, as contracts before v1.12 do.
func legacyHostname(provider config.Provider, hostname string) (config.Provider, error) {
	return provider.PatchV1Alpha1(func(c *v1alpha1.Config) error {
		if c.MachineConfig.MachineNetwork == nil {
			c.MachineConfig.MachineNetwork = &v1alpha1.NetworkConfig{}
		}
		c.MachineConfig.MachineNetwork.NetworkHostname = hostname
		return nil
	})
}

// legacyImageFields points to the images in the v1alpha1 document, which may be nil.
func legacyImageFields(c *v1alpha1.Config) map[Component]*string {
	found := map[Component]*string{}
	if c == nil {
		return found
	}
	machine, cluster := cmp.Or(c.MachineConfig, &v1alpha1.MachineConfig{}), cmp.Or(c.ClusterConfig, &v1alpha1.ClusterConfig{})
	if machine.MachineKubelet != nil {
		found[Kubelet] = &machine.MachineKubelet.KubeletImage
	}
	if machine.MachineInstall != nil {
		found[Talos] = &machine.MachineInstall.InstallImage
	}
	if cluster.APIServerConfig != nil {
		found[APIServer] = &cluster.APIServerConfig.ContainerImage
	}
	if cluster.ControllerManagerConfig != nil {
		found[ControllerManager] = &cluster.ControllerManagerConfig.ContainerImage
	}
	if cluster.SchedulerConfig != nil {
		found[Scheduler] = &cluster.SchedulerConfig.ContainerImage
	}
	if cluster.ProxyConfig != nil {
		found[Proxy] = &cluster.ProxyConfig.ContainerImage
	}
	if cluster.EtcdConfig != nil {
		found[Etcd] = &cluster.EtcdConfig.ContainerImage
	}
	if cluster.CoreDNSConfig != nil {
		found[CoreDNS] = &cluster.CoreDNSConfig.CoreDNSImage
	}
	return found
}
