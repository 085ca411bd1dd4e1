package storage

import "slices"

// DiskStatus is what a Longhorn Node reports of one of its disks.
type DiskStatus struct {
	UUID       string      `json:"diskUUID"`
	Conditions []Condition `json:"conditions"`
}

// Condition is a condition of a Longhorn Node or disk.
type Condition struct {
	Type   string `json:"type"`
	Status string `json:"status"`
	Reason string `json:"reason"`
}

// Changed reports whether the disk's file system is no longer the one that Longhorn recorded.
func (d DiskStatus) Changed() bool {
	return slices.Contains(d.Conditions, Condition{Type: "Ready", Status: "False", Reason: "DiskFilesystemChanged"})
}

// Holds reports whether the disk still has what Longhorn stored on the disk with that UUID. Longhorn
// marks the replica of a detached volume as failed only at the next attach, also if its disk was wiped.
func (d DiskStatus) Holds(uuid string) bool { return d.UUID == uuid && !d.Changed() }
