package converge

import (
	"time"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
)

// A machine can refuse its first config, or fail to install. Each failure has a record, and a condition that shows it.
const (
	conditionRefused       = "ConfigRefused"
	conditionInstallFailed = "InstallFailed"
)

// configRefusal is a machine's rejection of its first config.
type configRefusal struct {
	at      time.Time
	verdict core.Verdict
}

// refusalOf returns a machine's last refusal of a config, if there is one.
func refusalOf(memory *clusterstate.MachineState, digest string) (configRefusal, bool) {
	if memory.Refusal == nil || memory.ConfigDigest != digest {
		return configRefusal{}, false
	}
	return configRefusal{at: memory.Refusal.At, verdict: core.Verdict{Reason: conditionRefused, Message: memory.Refusal.Message}}, true
}

func recordRefusal(in *core.Input, memory *clusterstate.MachineState, message diag.Message) {
	endRefusal(memory) // The condition shows the time of the last refusal too.
	memory.Refusal = &clusterstate.ConfigRefusal{At: in.Timestamp(), Message: message}
	core.RaiseCondition(in, memory, conditionRefused, message)
}

func endRefusal(memory *clusterstate.MachineState) {
	memory.Refusal = nil
	memory.Conditions.Drop(conditionRefused)
}

// installFailure returns the error that Talos reported for a machine's first install, if there is one.
func installFailure(memory *clusterstate.MachineState) (cause diag.Message, failed bool) {
	return memory.InstallFailure, memory.InstallFailure != diag.None
}

func recordInstallFailure(in *core.Input, memory *clusterstate.MachineState, failure string) {
	if failure != "" {
		memory.InstallFailure = diag.New(failure)
		core.RaiseCondition(in, memory, conditionInstallFailed, memory.InstallFailure)
	}
}

func endInstallFailure(memory *clusterstate.MachineState) {
	memory.InstallFailure = diag.None
	memory.Conditions.Drop(conditionInstallFailed)
}
