package core

import "ichor.maesh.dev/statefile/clusterstate"

// AwaitsEtcd reports whether a bootstrap was sent, and etcd has not been seen to run.
func AwaitsEtcd(s *clusterstate.State) bool { return s.Bootstrap != nil && s.Bootstrap.Done.IsZero() }

// Bootstrapped reports whether the cluster is known to have an etcd, whoever started it.
func Bootstrapped(s *clusterstate.State) bool {
	return s.Bootstrap != nil && !s.Bootstrap.Done.IsZero()
}

// MayHaveRun reports whether the cluster may have had an etcd before the one that its state records.
func MayHaveRun(s *clusterstate.State) bool {
	return s.Origin != clusterstate.OriginNew || s.Bootstrap != nil && s.Bootstrap.Rebuild
}
