package format1

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
)

func convertTrial(state object) {
	convertChecks(state)
	trial := state.child("trial")
	trial.drop("suspects")
	for _, machine := range trial.children("machines") {
		machine.drop("missed")
		convertChanges(machine)
		for _, workload := range machine.children("before") {
			workload.drop("generation", "worse")
		}
		// A paused machine was stored as accepted. One that an operator has accepted has no parts.
		if machine.text("phase") == "Accepted" && len(machine.list("parts")) > 0 {
			machine.set("phase", "Checking")
		}
	}
	for _, finding := range trial.children("findings") {
		finding.drop("amended")
		convertChanges(finding)
	}
	convertSent(trial)
}

// convertChanges converts what a machine of the trial was sent, or a finding's copy of that.
func convertChanges(owner object) {
	for _, part := range owner.children("parts") {
		part.drop("previous")
		part.toList("lines", " ")
	}
	var edits []any
	for edit := range strings.FieldsSeq(owner.text("edits")) {
		setting, value, _ := strings.Cut(edit, ":")
		edits = append(edits, object{"setting": setting, "value": value})
	}
	owner.set("edits", edits)
}

// convertSent lists each commit that the trial names, although the first releases surveyed none.
func convertSent(trial object) {
	listed := map[string]bool{"": true}
	for _, sent := range trial.children("sent") {
		sent.drop("settings")
		sent.set("awaitsManifests", len(sent.child("awaiting").list("manifests")) > 0)
		sent.child("awaiting").drop("manifests")
		listed[sent.text("commit")] = true
	}
	var unsurveyed []any
	for _, record := range append(trial.children("findings"), trial.child("unread"), trial) {
		if commit := record.text("commit"); !listed[commit] {
			listed[commit] = true
			unsurveyed = append(unsurveyed, object{"commit": commit, "unsurveyed": true})
		}
	}
	trial.set("sent", append(unsurveyed, trial.list("sent")...))
}

// convertChecks turns the records that preceded the trial, one for each machine, into a trial.
func convertChecks(state object) {
	checks, changed := state.children("workloads"), state.list("changed")
	state.drop("workloads", "changed")
	if len(checks) == 0 {
		return
	}
	machines := object{}
	for _, name := range changed {
		machines[fmt.Sprint(name)] = object{"phase": "Passed"}
	}
	trial := object{"phase": "Watching", "since": state["latest"], "taken": checks[0]["taken"], "commit": state.child("revision")["applied"], "machines": machines}
	state.set("trial", trial)
	for _, check := range checks {
		name := check.text("machine")
		part := partOfCheck(state, check)
		var before []any
		for _, workload := range check.children("before") {
			if movesPods(workload) {
				addBaseline(trial, workload)
			} else {
				before = append(before, workload)
			}
			if workload.flag("worse") && check.flag("regressed") {
				trial.set("findings", append(trial.list("findings"), findingOfCheck(trial, check, workload, part)))
			}
		}
		machines[name] = object{"phase": "Changing", "parts": []any{part}, "commit": trial["commit"], "taken": check["taken"], "bootID": check["bootID"],
			"placement": check["placement"], "before": append(before, object{"kind": "machine", "name": name})}
		trial.set("last", name)
	}
}

// movesPods reports whether a workload's pods may run on any machine.
func movesPods(workload object) bool {
	return !slices.Contains([]string{"machine", "registry", "device", "CSI driver", "DaemonSet"}, workload.text("kind"))
}

// addBaseline expects every replica of an owner to work, because those records listed only the owners that had them all.
func addBaseline(trial, workload object) {
	same := func(b object) bool {
		return b.text("kind") == workload.text("kind") && b.text("name") == workload.text("name")
	}
	if !slices.ContainsFunc(trial.children("baseline"), same) {
		trial.set("baseline", append(trial.list("baseline"), object{"kind": workload["kind"], "name": workload["name"], "ready": math.MaxInt32}))
	}
}

func findingOfCheck(trial, check, workload, part object) object {
	finding := object{"machine": check["machine"], "kind": workload["kind"], "name": workload["name"], "symptom": "Fails", "phase": "Failed",
		"since": trial["since"], "commit": trial["commit"], "parts": []any{maps.Clone(part)},
		"message": fmt.Sprintf("%s %s is worse on %s", workload.text("kind"), workload.text("name"), check.text("machine"))}
	if movesPods(workload) && check.text("from") == "" { // Those records did not say where the pods failed.
		finding.set("symptom", "Elsewhere")
	}
	if check.flag("retried") {
		finding.set("phase", "Retrying")
	}
	return finding
}

// partOfCheck infers the change, which those records did not name, from what the machine was last seen to run.
func partOfCheck(state, check object) object {
	machine := state.child("machines").child(check.text("machine"))
	component := check.text("component")
	receivedDuringUpgrade := check.text("from") != "" && check.text("versions") == ""
	if component == "Talos" || receivedDuringUpgrade {
		if node := flightOf(state, check.text("machine")).child("node"); node != nil {
			return object{"kind": "talos", "to": node["image"]}
		}
		return object{"kind": "talos", "to": "installer:" + machine.text("talosVersion")}
	}
	if component != "" {
		return object{"kind": "kubernetes", "component": component, "to": component + ":" + machine.text("kubernetesVersion")}
	}
	part := object{"kind": "config", "from": check["config"], "to": check["suspect"]}
	if check.flag("reverted") {
		part.set("revert", "Done")
	}
	return part
}

// convertHandover gives a phase to a record from a release that stored none.
func convertHandover(handover object) {
	if handover == nil || handover.text("phase") != "" {
		return
	}
	if handover.flag("failed") && handover.count("lost")+handover.count("releases") > 0 {
		handover.set("phase", "failed")
		return
	}
	handover.set("phase", "queued")
	// That release emptied the holder, so the old leader often won again through no fault of the others.
	handover.set("releases", min(handover.count("releases"), 1))
}
