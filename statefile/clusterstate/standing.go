package clusterstate

// Standing is what the last finished decision found a cluster or a machine to be, as far as later ones need that.
type Standing string

// The standings.
const (
	// StandingOther is any state that has no value here. A record that no decision has finished also has it.
	StandingOther Standing = ""
	// StandingReady is healthy, with nothing left to do.
	StandingReady  Standing = "ready"
	StandingPaused Standing = "paused"

	// StandingSplit is a cluster with more than one etcd.
	StandingSplit Standing = "split"
	// StandingShutDown is a cluster that is off on request.
	StandingShutDown Standing = "shutDown"

	// StandingManagedElsewhere is a machine that has the mark of another state.
	StandingManagedElsewhere Standing = "managedElsewhere"
	// StandingAdopting is a machine that someone else has configured.
	StandingAdopting Standing = "adopting"
	// StandingInstalling is a machine that has accepted its first config, and has yet to boot with it.
	StandingInstalling Standing = "installing"
	// StandingOverCap is a control plane beyond spec.controlPlane.count.
	StandingOverCap Standing = "overCap"
)
