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
	return &v1alpha1.EtcdConfig{} //nolint:staticcheck // It only supplies the defaults.
}
