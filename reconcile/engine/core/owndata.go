package core

import (
	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/installdisk"
)

// OwnsData reports whether the data on a machine's disks belongs to the cluster as it is now. A control
// plane that is no etcd member does not qualify, because it could start an etcd that was replaced.
func OwnsData(s *clusterstate.State, name string) bool {
	record := s.Machines[name]
	if record == nil || !record.Managed || record.Removed {
		return false
	}
	if record.Role != string(schema.RoleControlPlane) || s.Bootstrap == nil {
		return true
	}
	return record.MemberID != ""
}

// LostOnlyConfig reports whether a machine is in maintenance mode, and its config would start it with its own data.
func LostOnlyConfig(s *clusterstate.State, name string, seen Seen) bool {
	return seen.Mode == talos.ModeMaintenance && installdisk.HasSystemData(seen.Disks) && OwnsData(s, name)
}

// LostEtcdData reports whether a machine shows that it has no etcd data to start with.
func LostEtcdData(s *clusterstate.State, name string, seen Seen) bool {
	if seen.Mode == talos.ModeMaintenance {
		return !LostOnlyConfig(s, name, seen)
	}
	return seen.Etcd.Data == fact.No
}
