package clusterstate

import (
	"time"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/problem/diag"
)

// ClusterShutdown is the progress of a whole-cluster shutdown.
type ClusterShutdown struct {
	// Pause is the operation's pause count when the boot IDs were recorded.
	Pause int `json:"pause,omitempty"`
	// Prepared is set once the snapshot is stored or skipped. Note says which, and names the paused machines.
	Prepared bool         `json:"prepared,omitempty"`
	Note     diag.Message `json:"note,omitzero"`
	// Leader is the etcd leader, as last seen before a control plane was stopped.
	Leader   string            `json:"leader,omitempty"`
	Machines []ShutdownMachine `json:"machines"`
}

// ShutdownMachine is one machine in a ClusterShutdown.
type ShutdownMachine struct {
	Name string `json:"name"`
	// BootID is the only boot that may be shut down. It is empty until the machine has responded.
	BootID string `json:"bootID,omitempty"`
	// Storage is set if the machine has Longhorn replicas or Ceph OSDs.
	Storage bool `json:"storage,omitempty"`
	// Sent is set once the call was sent, or may have been.
	Sent bool `json:"sent,omitempty"`
	// SilentSince is when the machine stopped responding or, if later, when its Heartbeat changed.
	SilentSince time.Time `json:"silentSince,omitzero"`
	Heartbeat   time.Time `json:"heartbeat,omitzero"`
	// Off is set once the silence has lasted long enough, and Witnessed if Kubernetes agreed.
	Off       bool `json:"off,omitempty"`
	Witnessed bool `json:"witnessed,omitempty"`
}

// Machine returns the record of a machine, or nil. The receiver may be nil.
func (c *ClusterShutdown) Machine(name string) *ShutdownMachine {
	if c == nil {
		return nil
	}
	return xslices.Find(c.Machines, func(m ShutdownMachine) bool { return m.Name == name })
}

// The stages of a cluster shutdown.
const (
	ShutdownStopping  = "stopping"
	ShutdownOff       = "off"
	ShutdownReturning = "returning"
)

// ShutdownStage returns the stage of a cluster shutdown that is proceeding as planned, or "". The
// last two stages are also the names of the operation's steps.
func (s *State) ShutdownStage() string {
	for _, op := range s.Operations {
		switch {
		case op.Shutdown == nil || !op.Shutdown.Prepared:
		case op.Phase == OperationRunning:
			return ShutdownStopping
		case op.Phase == OperationShutDown:
			return op.Step
		}
	}
	return ""
}
