package clusterstate

import "time"

// WorkloadCheck is what worked on a machine before its change, in a stored form that is only read. See [Trial].
type WorkloadCheck struct {
	Machine string     `json:"machine"`
	Before  []Workload `json:"before"`
	// Taken is when Before was read, by the cluster's clock.
	Taken time.Time `json:"taken"`
	// BootID is the machine's boot at that time. Config, Versions and Placement are digests of its
	// config, of the versions that it ran, and of its labels and taints.
	BootID    string `json:"bootID,omitempty"`
	Config    string `json:"config,omitempty"`
	Versions  string `json:"versions,omitempty"`
	Placement string `json:"placement,omitempty"`
	// Target is a digest of the versions that Git declared at the machine's last change.
	Target string `json:"target,omitempty"`
	// Component is what the change upgrades, or empty for a config.
	Component string `json:"component,omitempty"`
	// Drained is when the machine's drain ended, while its reboot waits for the displaced pods.
	Drained time.Time `json:"drained,omitzero"`
	// Since starts the timeout. It is zero while the machine is down or other work has the cluster lock.
	Since time.Time `json:"since,omitzero"`
	// From is set if pods from the drain of that machine do not start on this one.
	From string `json:"from,omitempty"`
	// Regressed is set at the timeout, and Retried from the machine's next change until the next timeout.
	Regressed bool `json:"regressed,omitempty"`
	Retried   bool `json:"retried,omitempty"`
	// Reverted is set if the regression outlasted its revert. What is Worse then holds no later change.
	Reverted bool `json:"reverted,omitempty"`
	// Suspect is the digest of the config that regressed. It holds the others again if it returns.
	Suspect string `json:"suspect,omitempty"`
	// Holds is set while no other machine may be changed.
	Holds bool `json:"holds,omitempty"`
}

// Workload is an owner of pods, a device or a CSI driver that worked on a machine, or the machine itself.
type Workload struct {
	Kind       string `json:"kind"`
	Name       string `json:"name"`
	Generation int64  `json:"generation,omitempty"`
	// Count is the number of devices, of a DaemonSet's Nodes, or of another owner's ended pods on the machine.
	Count int64 `json:"count,omitempty"`
	// Containers is a digest of the container IDs of a DaemonSet's pod.
	Containers string `json:"containers,omitempty"`
	// Worse is set in a WorkloadCheck once it has been reported.
	Worse bool `json:"worse,omitempty"`
}

// KernelBaseline is the state of a machine's sysctls, sysfs values and modules before its change.
type KernelBaseline struct {
	// Failed were not in effect, and Loaded are the modules that were.
	Failed []string `json:"failed,omitempty"`
	Loaded []string `json:"loaded,omitempty"`
}

// PathBaseline records which of the paths to and from a machine worked before its change.
type PathBaseline struct {
	// Config is the digest of the config that the machine ran then.
	Config string `json:"config"`
	// Working lists the paths, separated by spaces.
	Working string `json:"working"`
}
