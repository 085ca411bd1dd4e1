package converge

import (
	"time"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Format version 1 stores these facts only in conditions and messages, which no other file decodes.

// conditionRefused is the condition that records a node's rejection of a config.
const conditionRefused = "ConfigRefused"

// configRefusal is a machine's rejection of its first config.
type configRefusal struct {
	at      time.Time
	verdict core.Verdict
}

// refusalOf returns a machine's last refusal of a config, if there is one.
func refusalOf(memory *clusterstate.MachineState, digest string) (configRefusal, bool) {
	c := core.FindCondition(memory, conditionRefused)
	if c == nil || memory.ConfigDigest != digest {
		return configRefusal{}, false
	}
	return configRefusal{at: c.Since, verdict: core.Verdict{Reason: conditionRefused, Message: c.Message}}, true
}

// conditionInstallFailed keeps the error of a first install. Talos forgets it when it retries or
// returns to maintenance mode.
const conditionInstallFailed = "InstallFailed"

// installFailure returns the error that Talos reported for a machine's first install, if there is one.
func installFailure(memory *clusterstate.MachineState) (cause diag.Message, failed bool) {
	c := core.FindCondition(memory, conditionInstallFailed)
	if c == nil {
		return diag.None, false
	}
	return c.Message, true
}

// hasDrifted reports whether a machine's config was changed outside Ichor and has not been restored.
func hasDrifted(memory *clusterstate.MachineState) bool {
	return core.FindCondition(memory, core.ConditionDrifted) != nil
}
