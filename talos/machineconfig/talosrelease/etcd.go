package talosrelease

import (
	"github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
)

// EtcdMember returns etcd's settings from cluster.etcd or from EtcdMemberConfig. A config without
// etcd, such as a worker's, has the defaults.
func EtcdMember(c config.Config) config.EtcdMemberConfig {
	if member := c.EtcdMemberConfig(); member != nil {
		return member
	}
	// The machinery ignores a section that lacks the CA.
	if cluster, ok := c.Cluster().(*v1alpha1.ClusterConfig); ok && cluster.EtcdConfig != nil { //nolint:staticcheck // It is the old form.
		return cluster.EtcdConfig //nolint:staticcheck // It is the old form.
	}
	return &v1alpha1.EtcdConfig{} //nolint:staticcheck // It only supplies the defaults.
}
