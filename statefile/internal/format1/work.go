package format1

import "strings"

func convertRollout(rollout object) {
	rollout.toList("failing", ",")
	rollout.toList("passed", ",")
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
