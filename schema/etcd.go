package schema

import (
	"cmp"

	"github.com/dustin/go-humanize"
)

// DefaultMinUnused is the unused space from which a scheduled defragmentation includes a member.
const DefaultMinUnused = "100MiB"

// Defragment returns the schedule of defragmentations, or nil.
func (c ClusterSpec) Defragment() *DefragmentSpec {
	if c.Etcd == nil {
		return nil
	}
	return c.Etcd.Defragment
}

// MinUnusedBytes returns MinUnused, or [DefaultMinUnused], in bytes.
func (d DefragmentSpec) MinUnusedBytes() int64 {
	size, _ := humanize.ParseBytes(cmp.Or(d.MinUnused, DefaultMinUnused)) // Decoding has validated it.
	return int64(size)
}
