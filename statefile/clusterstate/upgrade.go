package clusterstate

import (
	"time"

	"ichor.maesh.dev/problem/diag"
)

// UpgradeRequest permits the agent to move a machine to the Talos installation in Git.
type UpgradeRequest struct {
	// From is the installer that Git declared before. A node cannot show which custom image it
	// runs.
	From string `json:"from,omitempty"`
}

// BootEntry identifies an installed system. It is empty if the machine cannot tell it from the other.
type BootEntry struct {
	Version   string `json:"version,omitempty"`
	Schematic string `json:"schematic,omitempty"`
	// Incomplete is set if its installer failed, possibly after it made the entry the default.
	Incomplete bool `json:"incomplete,omitempty"`
	// Image is the entry's installer. In DefaultEntry, it is set only if the machine was paused before it booted the entry.
	Image string `json:"image,omitempty"`
	// Replaceable is set in DefaultEntry while an installer of Talos 1.14 or later would replace the entry and keep the running one.
	Replaceable bool `json:"replaceable,omitempty"`
}

// Upgrade is the progress of a Talos or Kubernetes upgrade.
type Upgrade struct {
	// Since is when the target last changed.
	Since time.Time `json:"since"`
	// Kubernetes permits the agent to raise Kubernetes to the version in Git.
	Kubernetes bool `json:"kubernetes,omitempty"`
	// SkippedSoaks lists the versions that an override has freed from spec.rollout.after.
	SkippedSoaks []SkippedSoak `json:"skippedSoaks,omitempty"`
	// Done and Left count the machines or components of Stage.
	Stage UpgradeStage `json:"stage,omitempty"`
	Done  int          `json:"done,omitempty"`
	Left  int          `json:"left,omitempty"`
	// Active is set while the upgrade runs or has stopped, and not while it is postponed.
	Active bool `json:"active,omitempty"`
	// Ready has the reason "Upgrading", or says why the upgrade has stopped. It is empty while that is postponed.
	Ready Readiness `json:"ready,omitzero"`
	// Snapshot is the last BackupRequest.Digest of this upgrade that succeeded, and SnapshotOccasion
	// the change that it preceded.
	Snapshot         string `json:"snapshot,omitempty"`
	SnapshotOccasion string `json:"snapshotOccasion,omitempty"`
	// Order is absent unless a step has failed with a config that Git has replaced.
	Order UpgradeOrder `json:"order,omitempty"`
}

// UpgradeOrder is what a machine gets first, if it awaits both a Kubernetes version and a config.
type UpgradeOrder string

// The version normally goes first, because the config may have flags that only it accepts.
const (
	VersionFirst UpgradeOrder = ""
	ConfigFirst  UpgradeOrder = "ConfigFirst"
)

// UpgradeStage is what an upgrade is changing. It is empty until the first step.
type UpgradeStage string

// The stages.
const (
	StageTalos      UpgradeStage = "Talos"
	StageKubernetes UpgradeStage = "Kubernetes"
)

// SkippedSoak is a version that need not wait for another cluster.
type SkippedSoak struct {
	Stage   UpgradeStage `json:"stage"`
	Version string       `json:"version"`
}

// UpgradePhase is the step of one machine's Talos upgrade.
type UpgradePhase string

// The phases of a Talos upgrade.
const (
	UpgradeDrain      UpgradePhase = "drain"
	UpgradeInstall    UpgradePhase = "install"    // Drained. Nothing is installed yet.
	UpgradeInstalling UpgradePhase = "installing" // The install was sent, and its end is not known.
	UpgradeInstalled  UpgradePhase = "installed"  // The installer has ended.
	UpgradeReboot     UpgradePhase = "reboot"
	UpgradeUncordon   UpgradePhase = "uncordon"
)

// UpgradeFailure is how a Talos upgrade has failed. Each value is also a reason of the status.
type UpgradeFailure string

// The failures.
const (
	UpgradeDrainFailed   UpgradeFailure = "DrainFailed"
	UpgradeInstallFailed UpgradeFailure = "InstallFailed"
	// UpgradeRolledBack means that the machine has booted its previous installation.
	UpgradeRolledBack UpgradeFailure = "RolledBack"
	// UpgradeNeedsApproval means that it has come back in maintenance mode.
	UpgradeNeedsApproval UpgradeFailure = "NeedsApproval"
	// UpgradeStopped is any other failure.
	UpgradeStopped UpgradeFailure = "UpgradeStopped"
)

// NodeUpgrade is the Talos upgrade of one machine.
type NodeUpgrade struct {
	Machine string `json:"machine"`
	// Image is the installer. The node must show Version and, if set, Schematic afterwards.
	Image     string `json:"image"`
	Version   string `json:"version"`
	Schematic string `json:"schematic,omitempty"`
	// Reinstall is set if the node showed both already, so that they prove nothing.
	Reinstall bool `json:"reinstall,omitempty"`
	// AddsKernelArgs is set for a reinstall whose result the kernel's command line shows.
	AddsKernelArgs bool `json:"addsKernelArgs,omitempty"`
	// ReplacesDefault is set if another system than the running one was the default entry when the install was sent.
	ReplacesDefault bool `json:"replacesDefault,omitempty"`
	// PreviousTitle names the system that ran before the install, as the boot menu does.
	PreviousTitle string `json:"previousTitle,omitempty"`
	// Pulled is Image by the digest that the registry had before the drain, if Talos reported it.
	Pulled string `json:"pulled,omitempty"`
	// Config is the digest of the config that is staged for the same boot, if any. ConfigFrom is the
	// one that the machine was Ready with before.
	Config     string `json:"config,omitempty"`
	ConfigFrom string `json:"configFrom,omitempty"`
	// SettingsFrom is the settings digest of ConfigFrom.
	SettingsFrom string `json:"settingsFrom,omitempty"`
	// NeedsConfig is set with Config if ConfigFrom may not work with the image, which has other
	// extensions or kernel arguments, or refuses one of its flags.
	NeedsConfig bool `json:"needsConfig,omitempty"`
	// Operation is the digest of the signed operation that drives the upgrade, if any.
	Operation string       `json:"operation,omitempty"`
	Phase     UpgradePhase `json:"phase"`
	Since     time.Time    `json:"since"`
	// BootID is the boot that the upgrade is to end.
	BootID     string      `json:"bootID,omitempty"`
	Evacuation *Evacuation `json:"evacuation,omitempty"`
	Forfeited  bool        `json:"forfeited,omitempty"`
	// Installs counts the installs that may have started. Confirmed means that the last succeeded.
	Installs  int  `json:"installs,omitempty"`
	Confirmed bool `json:"confirmed,omitempty"`
	// Failures counts refused calls.
	Failures int `json:"failures,omitempty"`
	// Failure and Stopped are set once the upgrade has failed. Phase then stays that of the failure.
	Failure UpgradeFailure `json:"failure,omitempty"`
	Stopped diag.Message   `json:"stopped,omitzero"`
}

// BootIdentity has the properties of a machine that its installer could change. An empty one is not checked.
type BootIdentity struct {
	Platform string `json:"platform,omitempty"`
	// Hostname is set only if Git declares none.
	Hostname string `json:"hostname,omitempty"`
}

// ComponentUpgrade changes the images of Kubernetes components on one machine.
type ComponentUpgrade struct {
	Machine string `json:"machine"`
	// Images has the component that leads the step, and then those that change with it.
	Images []ImageChange `json:"images"`
	Since  time.Time     `json:"since"`
	// Failures counts refused calls.
	Failures int          `json:"failures,omitempty"`
	Stopped  diag.Message `json:"stopped,omitzero"`
}

// Lead returns the image that names the step.
func (c *ComponentUpgrade) Lead() ImageChange {
	if len(c.Images) == 0 {
		return ImageChange{}
	}
	return c.Images[0]
}

// ImageChange is one component's part in a step. From and To are equal while the step is being reverted.
type ImageChange struct {
	Component string `json:"component"`
	From      string `json:"from"`
	To        string `json:"to"`
}
