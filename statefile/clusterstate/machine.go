package clusterstate

import (
	"time"

	"ichor.maesh.dev/problem/diag"
)

// MachineState is the persisted state of a machine.
type MachineState struct {
	UUID         string     `json:"uuid,omitempty"`
	Role         string     `json:"role,omitempty"`
	Address      string     `json:"address,omitempty"`
	Hostname     string     `json:"hostname,omitempty"`
	BootID       string     `json:"bootID,omitempty"`
	MemberID     string     `json:"memberID,omitempty"`
	TalosVersion string     `json:"talosVersion,omitempty"`
	Kubernetes   string     `json:"kubernetesVersion,omitempty"`
	ConfigDigest string     `json:"configDigest,omitempty"`
	Ready        Readiness  `json:"ready"`
	Conditions   Conditions `json:"conditions,omitzero"`
	Standing     Standing   `json:"standing,omitempty"`
	// DownSince is the start of an outage that Ichor has not caused. It is zero without one.
	DownSince time.Time `json:"downSince,omitzero"`
	// Drifted is set from a change of the config outside Ichor until the machine has the one in Git again.
	Drifted bool `json:"drifted,omitempty"`
	// BehindGit is set if the machine needed an upgrade when it was last compared with Git.
	BehindGit bool `json:"behindGit,omitempty"`
	// BootEntryInDoubt is set while the machine's next boot may start a system that has not worked.
	BootEntryInDoubt bool `json:"bootEntryInDoubt,omitempty"`
	// WorkloadsWarned is when the status began to warn of its open findings. It is zero without that warning.
	WorkloadsWarned time.Time `json:"workloadsWarned,omitzero"`
	// FirstApproved is approvalDecision.at, else the committer time of the commit that approved the
	// machine, as first seen.
	FirstApproved time.Time `json:"firstApproved,omitzero"`
	// ConfigSentFor is the RFC 3339 time of the approval for which the initial config was sent. It
	// is sent once per approval.
	ConfigSentFor string `json:"configSentFor,omitempty"`
	// ConfigSentTo is the fingerprint of the maintenance certificate when the config was sent.
	ConfigSentTo string `json:"configSentTo,omitempty"`
	// ConfigSentAt is when a control plane was last sent its initial config, until it is an etcd voter.
	ConfigSentAt time.Time `json:"configSentAt,omitzero"`
	// Refusal is set from the rejection of a first config until another may have been accepted.
	Refusal *ConfigRefusal `json:"refusal,omitempty"`
	// InstallFailure is the error of a first install, which Talos forgets when it retries.
	InstallFailure diag.Message `json:"installFailure,omitzero"`
	// Managed is true once Ichor configured or adopted the machine.
	Managed bool `json:"managed,omitempty"`
	// TakenFrom is the [LocationHash] of the state that managed the machine before a signed adopt.
	TakenFrom string `json:"takenFrom,omitempty"`
	// Removed is set by a removal: the machine is not configured again until Git drops it or
	// approves it again.
	Removed bool `json:"removed,omitempty"`
	// RemovalCreated is spec.createdAt of that removal. It is known only if RemovalDated is set.
	RemovalCreated time.Time `json:"removalCreated,omitzero"`
	RemovalDated   bool      `json:"removalDated,omitempty"`
	// MemberRemoved is set if its member was seen to leave an etcd that kept running, until its data is gone.
	MemberRemoved bool `json:"memberRemoved,omitempty"`
	// Excluded is set if the restore that began at ExcludedAt has replaced etcd without it, until its data is gone.
	Excluded   bool      `json:"excluded,omitempty"`
	ExcludedAt time.Time `json:"excludedAt,omitzero"`
	// StaleMember is the ID of its member in that earlier etcd, if it is known.
	StaleMember string `json:"staleMember,omitempty"`
	// PersistentDigest is the digest of the config for the next boot, as Ichor last left it.
	PersistentDigest string `json:"persistentDigest,omitempty"`
	// StagedDigest is the digest of a config that Ichor staged and the machine has not yet booted.
	StagedDigest string `json:"stagedDigest,omitempty"`
	// Unproved is set until the machine is healthy with a config that no rollout of one machine watches.
	Unproved *UnprovedChange `json:"unproved,omitempty"`
	// Withheld is the digest of a config that waited for its reboot while the machine was last healthy.
	Withheld string `json:"withheld,omitempty"`
	// RebootHold is set while the agent may not start the reboot that the machine waits for.
	RebootHold RebootHold `json:"rebootHold,omitempty"`
	// PreviousSettings is the settings digest of the config with which the machine was healthy before its last
	// change. It is kept until the machine has that config again, or gets another Talos image.
	PreviousSettings string `json:"previousSettings,omitempty"`
	// PreviousSchematic is the schematic with which the machine was healthy before its last install, if that changed it.
	PreviousSchematic string `json:"previousSchematic,omitempty"`
	// FailedEntry is the system of an upgrade that has ended in its boot, until the machine is healthy or runs another.
	FailedEntry *BootEntry `json:"failedEntry,omitempty"`
	// HeldCommit is set while the machine is paused with a change that has not worked. Accepting it lets the others continue.
	HeldCommit string `json:"heldCommit,omitempty"`
	// Returned is set if the machine's last change was a return, while it is down or other machines have yet to return.
	Returned bool `json:"returned,omitempty"`
	// Unhealthy is nil while the machine is healthy.
	Unhealthy *Unhealthy `json:"unhealthy,omitempty"`
	// FailedVolumes are the declared volumes that failed while nothing was changing.
	FailedVolumes []string `json:"failedVolumes,omitempty"`
	// Kernel is set during a change to a machine that declares sysctls, sysfs values or modules.
	Kernel *KernelBaseline `json:"kernel,omitempty"`
	// Paths is set from a config change until the machine has shown that its paths have survived.
	Paths PathBaseline `json:"paths,omitzero"`
	// UntestedPaths has, by path, why it could not be tested before that change. It is cleared with Paths.
	UntestedPaths map[string]diag.Message `json:"untestedPaths,omitempty"`
	// VIPMoves counts the attempts to take the virtual IP off the machine before its next change.
	VIPMoves int `json:"vipMoves,omitempty"`
	// KubeletRestarted is set between the restart of a hung kubelet and the call that it prepares.
	KubeletRestarted bool `json:"kubeletRestarted,omitempty"`
	// Unstarted is set from the proof that a call never started until its one repeat is resolved.
	Unstarted UnstartedCall `json:"unstarted,omitzero"`
	// Deferred are changes that are not in effect.
	Deferred []DeferredChange `json:"deferred,omitempty"`
	// Node is nil unless Ichor sets labels or taints for the machine.
	Node *NodeMetadata `json:"node,omitempty"`
	// LastReconciled is when the machine was last compared with its desired state.
	LastReconciled time.Time `json:"lastReconciled,omitzero"`
	// Upgrade is set while the machine is to be upgraded.
	Upgrade *UpgradeRequest `json:"upgrade,omitempty"`
	// FailedDrain is set from a drain that has failed until one succeeds or none is needed.
	FailedDrain *FailedDrain `json:"failedDrain,omitempty"`
	// PreviousAddress is where the machine was before Git changed Address, until it has moved.
	PreviousAddress string `json:"previousAddress,omitempty"`
	// InstalledOn is the boot to which an install was sent, until that boot ends.
	InstalledOn string `json:"installedOn,omitempty"`
	// DefaultEntry is a system that may be the default boot entry and has not been seen to work.
	DefaultEntry *BootEntry `json:"defaultEntry,omitempty"`
	// BeforeUpgrade is set from the start of a Talos upgrade until the machine is seen to match it, or Git accepts the change.
	BeforeUpgrade BootIdentity `json:"beforeUpgrade,omitzero"`
	// HeldImages has an entry for an etcd or CoreDNS image that a patch sets: the tag in Git that is
	// not rolled out, or "" if the image follows Git.
	HeldImages map[string]string `json:"heldImages,omitempty"`
	// Keys is kept from the first change of the machine's encryption keys on.
	Keys *DiskKeys `json:"keys,omitempty"`
	// Installs is set from a first config that runs an unattended install until the machine boots from its disk.
	Installs bool `json:"installs,omitempty"`
	// InstallSequence is the same for a first config that runs Talos's older install sequence.
	InstallSequence bool `json:"installSequence,omitempty"`
}
