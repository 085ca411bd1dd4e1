package format1

import (
	"slices"
	"strings"
)

func convertRollout(rollout object) {
	rollout.toList("failing", ",")
	rollout.toList("passed", ",")
	rollout.set("lockedOut", rollout.text("cause") == "the agent could not open a new connection to its Talos API; a firewall rule for port 50000 must allow the agent's address")
}

func convertUpgrade(upgrade object) {
	var skipped []any
	for soak := range strings.SplitSeq(upgrade.text("skippedSoaks"), ",") {
		if stage, version, found := strings.Cut(soak, " "); found {
			skipped = append(skipped, object{"stage": stage, "version": version})
		}
	}
	upgrade.set("skippedSoaks", skipped)
	// The key of the snapshot is upgrade:TIME:OCCASION.
	if key := strings.SplitN(upgrade.text("snapshot"), ":", 3); len(key) == 3 {
		upgrade.set("snapshotOccasion", key[2])
	}
}

func convertNodeUpgrade(node object) {
	node.rename("reason", "failure")
}

// convertComponentUpgrade turns the five pairs of images into a list.
func convertComponentUpgrade(step object) {
	images := []any{object{"component": step.take("component"), "from": step.take("from"), "to": step.take("to")}}
	for _, other := range []struct{ prefix, component string }{
		{"controllerManager", "kube-controller-manager"}, {"scheduler", "kube-scheduler"}, {"proxy", "kube-proxy"}, {"kubelet", "kubelet"},
	} {
		from, to := step.takeText(other.prefix+"From"), step.takeText(other.prefix+"To")
		if to != "" {
			images = append(images, object{"component": other.component, "from": from, "to": to})
		}
	}
	step.set("images", images)
}

func convertOperation(operation object) {
	boots := operation.child("queuedBoots")
	for name := range boots {
		bootID, restarted := strings.CutPrefix(boots.text(name), "restart:")
		boots[name] = object{"bootID": bootID, "restarted": restarted}
	}
}

func convertBackup(backup object) {
	request := backup.child("request")
	request.toList("survivors", ",")
	request.set("preUpgrade", strings.HasPrefix(request.text("digest"), "upgrade:"))
	request.set("stored", strings.HasPrefix(request.text("outcome"), "stored "))
}

// convertRotationPause removes a claim that is false once a control plane may have switched to the new Kubernetes CA.
func convertRotationPause(state object) {
	rotation := state.child("rotation")
	if rotation.text("authority") != "kubernetes" || rotation.text("phase") != "issue" && rotation.text("phase") != "restart" {
		return
	}
	for _, operation := range state.children("operations") {
		if operation.text("digest") == rotation.text("operation") {
			reason, _, _ := strings.Cut(operation.text("failureReason"), "; the rotation is safe to leave paused")
			operation.set("failureReason", reason)
		}
	}
}

func convertRefusal(refused object) {
	refused.set("rewound", slices.Contains(refused.list("findings"), any("the branch was force-pushed")))
}
