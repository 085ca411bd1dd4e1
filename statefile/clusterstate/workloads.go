package clusterstate

// Workload is an owner of pods, a device or a CSI driver that worked on a machine, or the machine itself.
type Workload struct {
	Kind string `json:"kind"`
	Name string `json:"name"`
	// Count is the number of devices, of a DaemonSet's Nodes, or of another owner's ended pods on the machine.
	Count int64 `json:"count,omitempty"`
	// Containers is a digest of the container IDs of a DaemonSet's pod.
	Containers string `json:"containers,omitempty"`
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
	Config  string   `json:"config"`
	Working []string `json:"working,omitempty"`
}

// IsZero reports whether no baseline is recorded.
func (b PathBaseline) IsZero() bool { return b.Config == "" && len(b.Working) == 0 }
