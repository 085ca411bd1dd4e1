package schema

import (
	"cmp"
	"fmt"
	"strings"

	"ichor.maesh.dev/internal/text/bytesize"
)

// ActionReclaim is the node action that erases old data from a machine's disks.
const ActionReclaim = "reclaim"

// The situations in which a machine can be reclaimed.
const (
	// ReclaimMaintenance erases an earlier installation's data or whole disks in maintenance mode.
	ReclaimMaintenance = "maintenance"
	// ReclaimRemoved resets a machine that runs again after its removal.
	ReclaimRemoved = "removed"
	// ReclaimRunning erases unused data disks of a running machine.
	ReclaimRunning = "running"
)

// Reclaim pins the machine's situation and the data that the signer saw.
type Reclaim struct {
	// Mode is maintenance, removed or running.
	Mode string `json:"mode" is:"reclaimMode"`
	// Fingerprint identifies the machine's certificate, for the mode maintenance.
	Fingerprint string `json:"fingerprint,omitempty" is:"line"`
	// Disks are the disks to erase data from.
	Disks []ReclaimDisk `json:"disks,omitempty"`
}

// ReclaimDisk identifies a disk without its device name, which can change at a boot.
type ReclaimDisk struct {
	// Serial is the disk's serial number.
	Serial string `json:"serial,omitempty" is:"line"`
	// WWID is the disk's World Wide Identifier.
	WWID string `json:"wwid,omitempty" is:"line"`
	// BusPath identifies a disk that has neither, as many virtual disks do.
	BusPath string `json:"busPath,omitempty" is:"line"`
	// Size is in bytes.
	Size int `json:"size" is:"positive"`
	// Whole erases the whole disk, which must hold nothing but what erase lists.
	Whole bool `json:"whole,omitempty"`
	// Erase lists the partitions and signatures to erase, each with its UUID.
	Erase []string `json:"erase" is:"line"`
}

// String identifies the disk in messages.
func (d ReclaimDisk) String() string {
	var parts []string
	for _, part := range [][2]string{{"serial", d.Serial}, {"WWID", d.WWID}, {"bus path", d.BusPath}} {
		if part[1] != "" {
			parts = append(parts, part[0]+" "+part[1])
		}
	}
	return strings.Join(append(parts, bytesize.Text(int64(d.Size))), ", ")
}

func summarizeReclaim(s OperationSpec) string {
	r := cmp.Or(s.Node.Reclaim, &Reclaim{})
	text := "wipes data on " + s.subject()
	switch r.Mode {
	case ReclaimMaintenance:
		text += ", which is in maintenance mode with fingerprint " + r.Fingerprint
	case ReclaimRemoved:
		text = "resets the removed machine " + s.subject() + " into maintenance mode"
	}
	for _, disk := range r.Disks {
		if disk.Whole {
			text += fmt.Sprintf("; erases the whole disk (%s)", disk)
		} else {
			text += fmt.Sprintf("; erases %s from the disk (%s)", strings.Join(disk.Erase, ", "), disk)
		}
	}
	return text
}

func (d *decoder) checkReclaim(r *Reclaim) {
	const at = "spec.node.reclaim"
	if r == nil {
		d.problem(d.at("spec.node.action"), "%s is missing; create the operation with 'ichor node reclaim', which reads the disks", at)
		return
	}
	if r.Mode != "" && (r.Mode == ReclaimMaintenance) != (r.Fingerprint != "") {
		d.problem(d.at(at+".mode"), "%s.fingerprint must be set for the mode maintenance, and only for it", at)
	}
	if len(r.Disks) == 0 && r.Mode != ReclaimRemoved {
		d.problem(d.at(at), "%s.disks is empty; list the disks to erase", at)
	}
	for n, disk := range r.Disks {
		switch at := fmt.Sprintf("%s.disks[%d]", at, n); {
		case disk.Serial+disk.WWID+disk.BusPath == "":
			d.problem(d.at(at), "%s does not identify a disk; set serial, wwid or busPath", at)
		case len(disk.Erase) == 0:
			d.problem(d.at(at), "%s.erase is empty; list what the disk holds", at)
		case r.Mode == ReclaimRunning && !disk.Whole, r.Mode == ReclaimRemoved && disk.Whole:
			d.problem(d.at(at), "%s.whole must be %t for the mode %s", at, !disk.Whole, r.Mode)
		}
	}
}
