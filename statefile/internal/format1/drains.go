package format1

import (
	"encoding/json"
	"strings"
)

// maxDrainAttempts is the count of failed drains after which only a person repeats one.
const maxDrainAttempts = 3

// count returns a field that is a whole number.
func (o object) count(key string) int64 {
	number, _ := o[key].(json.Number)
	count, _ := number.Int64()
	return count
}

// convertFailedDrains moves each count of failed drains from a rollout or an upgrade to its machine.
func convertFailedDrains(state object) {
	for _, flight := range state.children("flights") {
		convertRolloutDrain(state, flight.child("rollout"))
		convertUpgradeDrain(state, flight.child("node"))
	}
}

func convertRolloutDrain(state, rollout object) {
	settings := rollout.takeText("drainSettings")
	if settings == "" {
		return
	}
	rollout.set("drainFailed", true)
	machine := state.child("machines").child(rollout.text("machine"))
	failed := object{"attempts": rollout.count("failures"), "settings": settings, "cause": rollout.text("cause")}
	if strings.Contains(rollout.text("stopped"), " was not rebooted after ") {
		// The first releases stopped the rollout instead. It now waits for a person in the same way.
		failed["attempts"] = max(rollout.count("failures"), maxDrainAttempts)
		machine.set("failedDrain", failed)
		rollout.drop("stopped", "diagnosis")
		rollout.set("phase", "reboot-later")
		if drain := rollout.child("evacuation"); drain.flag("cordoned") && !drain.flag("lifted") {
			rollout.set("phase", "lift")
		}
	}
	if rollout.text("phase") == "reboot-later" && machine["failedDrain"] == nil {
		machine.set("failedDrain", failed)
	}
}

func convertUpgradeDrain(state, node object) {
	settings := node.takeText("drainSettings")
	machine := state.child("machines").child(node.text("machine"))
	if settings == "" || node.text("reason") != "DrainFailed" || machine["failedDrain"] != nil {
		return
	}
	cause := node.text("stopped")
	if diagnosis := diagnosisOf(node, "stopped", "diagnosis"); diagnosis != nil {
		cause = diagnosis.text("cause")
	}
	machine.set("failedDrain", object{"attempts": node.count("failures"), "settings": settings, "cause": cause})
}
