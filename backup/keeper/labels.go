package keeper

import (
	"slices"
	"strings"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/statefile/clusterstate"
)

// labelsOf describes the snapshots of an index. The result changes only with an upgrade, so that
// scheduled snapshots do not rewrite the progress record.
func labelsOf(snapshots []backup.Snapshot) (labels []clusterstate.SnapshotLabel) {
	for _, s := range slices.SortedFunc(slices.Values(snapshots), func(a, b backup.Snapshot) int { return strings.Compare(a.Name, b.Name) }) {
		label := clusterstate.SnapshotLabel{From: s.Name, TalosVersion: s.TalosVersion, KubernetesVersion: s.KubernetesVersion, PreUpgrade: s.PreUpgrade}
		switch last := len(labels) - 1; {
		case s.PreUpgrade:
		case last < 0:
			label.From = ""
		case labels[last].TalosVersion == s.TalosVersion && labels[last].KubernetesVersion == s.KubernetesVersion:
			continue
		}
		labels = append(labels, label)
	}
	return labels
}

// Labels describes the snapshots that each backup's index last listed. k may be nil.
func (k *Keeper) Labels() (labels map[string][]clusterstate.SnapshotLabel) {
	if k == nil {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for name, t := range k.tenders {
		if known := t.labels.Load(); known != nil && len(*known) > 0 {
			if labels == nil {
				labels = map[string][]clusterstate.SnapshotLabel{}
			}
			labels[name] = *known
		}
	}
	return labels
}
