package clusterstate

import "time"

// RebuiltAt returns when an empty etcd replaced an earlier one, or the zero time if none has.
// Older snapshots belong to the previous cluster.
func (s *State) RebuiltAt() time.Time {
	if s.Bootstrap == nil || !s.Bootstrap.Rebuild {
		return time.Time{}
	}
	return s.Bootstrap.At
}

// RestoredSinceBootstrap reports whether etcd's contents come from a snapshot.
func (s *State) RestoredSinceBootstrap() bool {
	return s.LastRestore != nil && !s.LastRestore.At.Before(s.RebuiltAt())
}
