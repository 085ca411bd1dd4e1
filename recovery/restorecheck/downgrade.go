package restorecheck

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

// A restore is the only time at which an API server can be downgraded, because the data that the
// newer one has written goes with it.

// Downgrade returns the Kubernetes version to which a restore of s returns the cluster, or "". That is
// the declared version, if a control plane runs a newer minor version and the snapshot predates it.
func (nodes Nodes) Downgrade(s Snapshot, declared string) string {
	if !s.readableBy(declared) {
		return ""
	}
	for _, n := range nodes {
		if older(release(declared), n.Kubernetes) {
			return declared
		}
	}
	return ""
}

// readableBy reports whether it is known that no API server newer than version has written to the snapshot.
func (s Snapshot) readableBy(version string) bool {
	written := release(s.NewestKubernetes)
	return written != "" && !older(release(version), written)
}

// CheckDowngraded is Check for a restore that downgrades Kubernetes to version, which may be "".
func (nodes Nodes) CheckDowngraded(s Snapshot, version string, acceptOlder bool) error {
	if version == "" {
		return nodes.Check(s, acceptOlder)
	}
	if !s.readableBy(version) {
		return fmt.Errorf("the snapshot is not known to predate the upgrade from Kubernetes %s; use the pre-upgrade snapshot", version)
	}
	for _, name := range slices.Sorted(maps.Keys(nodes)) {
		// Talos would refuse the config, and only after the wipe.
		if running := nodes[name].Talos; running != "" && talosrelease.CheckKubernetes(running, version) != nil {
			return fmt.Errorf("%s runs Talos %s, which does not support Kubernetes %s; downgrade Talos first", name, running, version)
		}
	}
	return nodes.downgraded(version).Check(s, acceptOlder)
}

func (nodes Nodes) downgraded(version string) Nodes {
	after := maps.Clone(nodes)
	for name, n := range after {
		if older(release(version), n.Kubernetes) {
			n.Kubernetes = release(version)
			after[name] = n
		}
	}
	return after
}

// DescribeKubernetes tells a plan's reader which version runs after a restore. downgrade may be "".
func (nodes Nodes) DescribeKubernetes(s Snapshot, downgrade string) string {
	if downgrade != "" {
		return fmt.Sprintf("Kubernetes is downgraded to %s, as Git declares, on the control planes and the workers", downgrade)
	}
	var versions []string
	for _, n := range nodes {
		if n.APIServer != "" {
			versions = append(versions, n.APIServer)
		}
	}
	slices.Sort(versions)
	running := strings.Join(slices.Compact(versions), " and ")
	text := "the control planes will run Kubernetes " + running
	if running == "" {
		text = "the control planes keep their Kubernetes version"
	}
	for _, n := range nodes {
		if taken := release(s.Kubernetes); older(taken, n.Kubernetes) {
			return fmt.Sprintf("%s, although the snapshot is from %s", text, taken)
		}
	}
	return text
}
