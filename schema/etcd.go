package schema

import (
	"cmp"
	"strconv"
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
	text := cmp.Or(d.MinUnused, DefaultMinUnused)
	unit := max(0, len(text)-len("MiB"))
	count, _ := strconv.ParseInt(text[:unit], 10, 64) // Decoding has validated it.
	return count << map[string]int{"KiB": 10, "MiB": 20, "GiB": 30}[text[unit:]]
}
