package clusterstate

import (
	"time"

	"ichor.maesh.dev/problem/diag"
)

// Unhealthy tracks a machine from when it stops being healthy until it has been ready for the
// quiet period. The zero value is a machine that does not respond with a config.
type Unhealthy struct {
	// Since is when it was first observed unhealthy in its current boot.
	Since time.Time `json:"since,omitzero"`
	// QuietSince is when the quiet period began; zero while a component fails.
	QuietSince time.Time `json:"quietSince,omitzero"`
	// Instance identifies the boot, config and processes that have been quiet.
	Instance string `json:"instance,omitempty"`
}

// UnprovedChange is a config that a machine has not yet been seen to be healthy with.
type UnprovedChange struct {
	// Change is its key in State.Proved, or "" if it will not count there.
	Change string `json:"change,omitempty"`
	Digest string `json:"digest"`
}

// DeferredChange is a config change that Talos accepts but does not act on.
type DeferredChange struct {
	Field string `json:"field"`
	// InEffect is a keyed hash of the field's value before the change.
	InEffect string `json:"inEffect"`
	// While is a hash of the circumstances. The record ends when they change, as at an upgrade.
	While string `json:"while"`
	// Sync lets the change start a manifest sync.
	Sync bool `json:"sync,omitempty"`
}

// NodeMetadata records the labels and taints that Ichor sets on a worker's Node.
type NodeMetadata struct {
	// Owned are the entries that Ichor removes once Git no longer declares them.
	Owned []string `json:"owned"`
	// InSync reports that the Node had all of them when it was last read.
	InSync bool `json:"inSync,omitempty"`
}

// RebootHold is what a reboot was waiting for when the state was migrated. Installing a newer Ichor
// reboots no machine, so the wait continues even if today's rules would end it.
type RebootHold string

// The holds. A signed operation passes each of them.
const (
	NoHold           RebootHold = ""
	HoldForMember    RebootHold = "member"
	HoldForBootEntry RebootHold = "bootEntry"
	HoldForFreeze    RebootHold = "freeze"
)

// DiskKeys follows a machine's encryption keys. Talos opens STATE with the keys of the config that
// was active in the previous boot, so a change of those takes two boots.
type DiskKeys struct {
	// State and Others identify the keys of STATE and of the other volumes, as last seen active in Boot.
	State  string `json:"state,omitempty"`
	Others string `json:"others,omitempty"`
	Boot   string `json:"boot"`
	// Opened identifies the keys with which Boot opened STATE. It is empty if that is not known.
	Opened string `json:"opened,omitempty"`
	// Unverified is set while changed keys are active, and the machine has not shown them on disk.
	Unverified bool `json:"unverified,omitempty"`
}

// ConfigRefusal is a machine's rejection of the first config that has MachineState.ConfigDigest.
type ConfigRefusal struct {
	// At starts the wait for the next attempt.
	At      time.Time    `json:"at"`
	Message diag.Message `json:"message"`
}
