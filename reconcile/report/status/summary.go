package status

import (
	"slices"
	"time"

	"golang.org/x/mod/semver"
)

// Versions describes the machines' releases of Talos and Kubernetes, and the ones that are pending.
func (c *ClusterStatus) Versions() (talos, kubernetes string) {
	var talosRuns, talosPending, kubernetesRuns, kubernetesPending []string
	for _, m := range c.Machines {
		if !m.member() {
			continue
		}
		talosRuns = append(talosRuns, m.TalosVersion)
		talosPending = append(talosPending, m.PendingTalosVersion)
		kubernetesRuns = append(kubernetesRuns, m.KubernetesVersion)
		kubernetesPending = append(kubernetesPending, m.PendingKubernetesVersion)
	}
	return describeVersions(talosRuns, talosPending), describeVersions(kubernetesRuns, kubernetesPending)
}

// Versions is [ClusterStatus.Versions] for one machine.
func (m MachineStatus) Versions() (talos, kubernetes string) {
	return describeVersions([]string{m.TalosVersion}, []string{m.PendingTalosVersion}),
		describeVersions([]string{m.KubernetesVersion}, []string{m.PendingKubernetesVersion})
}

// describeVersions returns one version, a range, or "old → new". Empty versions are unknown.
func describeVersions(running, pending []string) string {
	running, pending = knownVersions(running), knownVersions(pending)
	if len(running) == 0 {
		return ""
	}
	lowest, highest := running[0], running[len(running)-1]
	if len(pending) > 0 {
		target := pending[len(pending)-1]
		if lowest == target {
			return highest + " → " + target
		}
		return lowest + " → " + target
	}
	if lowest != highest {
		return lowest + " – " + highest
	}
	return lowest
}

func knownVersions(versions []string) []string {
	versions = slices.DeleteFunc(versions, func(v string) bool { return v == "" })
	semver.Sort(versions)
	return versions
}

// LastBackup returns the time of the newest snapshot of any backup, or zero.
func (c *ClusterStatus) LastBackup() (newest time.Time) {
	for _, b := range c.Backups {
		if at := ParseTime(b.LastSuccess); at.After(newest) {
			newest = at
		}
	}
	return newest
}
