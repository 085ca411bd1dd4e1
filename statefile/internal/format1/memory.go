package format1

// Decisions used to read these facts from the conditions.

// standings are by the reason of a Ready condition.
var standings = map[string]string{
	"Ready":               "ready",
	"Paused":              "paused",
	"EtcdSplit":           "split",
	"ShutDown":            "shutDown",
	"ManagedElsewhere":    "managedElsewhere",
	"Adopting":            "adopting",
	"Configuring":         "installing",
	"ControlPlaneOverCap": "overCap",
}

// extractMemory must follow convertMessages, because it copies messages.
func extractMemory(state object) {
	state.set("standing", standings[state.child("ready").text("reason")])
	upgrade := state.child("upgrade")
	if reason := upgrade.takeText("reason"); reason != "" {
		upgrade.set("active", true)
		upgrade.set("ready", object{"reason": reason})
	}
	for _, backup := range state.children("backups") {
		backup.set("seesRestore", backup.child("ready").text("reason") == "RestoreInProgress")
	}
	for _, machine := range state.children("machines") {
		extractMachineMemory(machine)
	}
}

func extractMachineMemory(machine object) {
	machine.set("standing", standings[machine.child("ready").text("reason")])
	machine.set("drifted", condition(machine, "Drifted") != nil)
	machine.set("behindGit", condition(machine, "UpgradePending") != nil)
	machine.set("bootEntryInDoubt", condition(machine, "BootEntryUnknown") != nil)
	machine.set("memberRemoved", condition(machine, "EtcdMemberRemoved") != nil)
	machine.set("excluded", condition(machine, "EtcdExcluded") != nil)
	machine.set("excludedAt", condition(machine, "EtcdExcluded")["since"])
	machine.set("downSince", condition(machine, "Down")["since"])
	machine.set("workloadsWarned", condition(machine, "WorkloadsWorse")["since"])
	machine.set("installFailure", condition(machine, "InstallFailed")["message"])
	if refused := condition(machine, "ConfigRefused"); refused != nil {
		machine.set("refusal", object{"at": refused["since"], "message": refused["message"]})
	}
}
