package status

import (
	"slices"
	"time"

	"ichor.maesh.dev/statefile/clusterstate"
)

// sizeInterval is how often small changes of etcd's sizes are published.
const sizeInterval = 5 * time.Minute

// Sizes limits how often the sizes in the details change. They differ in nearly every observation,
// and each change of the details is a write to the store.
type Sizes struct {
	published []clusterstate.EtcdMemberSummary
	at        time.Time
}

// Smooth puts the last published sizes back into etcd, unless they are old or far off.
func (s *Sizes) Smooth(etcd *clusterstate.EtcdSummary, now time.Time) {
	if etcd == nil {
		return
	}
	similar := func(was, is clusterstate.EtcdMemberSummary) bool {
		return was.ID == is.ID && was.Quota == is.Quota && max(was.DBSize-is.DBSize, is.DBSize-was.DBSize) <= was.DBSize/20
	}
	if now.Sub(s.at).Abs() >= sizeInterval || !slices.EqualFunc(s.published, etcd.Members, similar) {
		s.published, s.at = slices.Clone(etcd.Members), now
		return
	}
	for n, was := range s.published {
		etcd.Members[n].DBSize, etcd.Members[n].DBSizeInUse = was.DBSize, was.DBSizeInUse
	}
}
