package safety

import (
	"fmt"
	"path"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"golang.org/x/mod/semver"

	"ichor.maesh.dev/test/talossim/apid"
	"ichor.maesh.dev/test/talossim/world"
)

// methodOf returns a call's bare name. LifecycleService's Upgrade, which does not reboot, is Install.
func methodOf(e apid.Entry) string {
	if e.Method == machine.LifecycleService_Upgrade_FullMethodName {
		return "Install"
	}
	return path.Base(e.Method)
}

// isPull reports whether a call only pulls an image or drops its tag for that, which needs no intent.
func isPull(e apid.Entry) bool {
	return methodOf(e) == "Pull" || methodOf(e) == "ImagePull" || e.Method == machine.ImageService_Remove_FullMethodName
}

func repeatedInstalls(calls []taken) (broken []string) {
	last := map[string]taken{}
	for _, c := range calls {
		if c.method != "Install" && c.method != "Upgrade" {
			continue
		}
		if earlier, found := last[c.machine]; found && earlier.BootID == c.BootID {
			broken = append(broken, fmt.Sprintf("a second install on one boot: %s, after %s", c, earlier))
		}
		last[c.machine] = c
	}
	return broken
}

// kubeletsAhead reports the first violation of Kubernetes's version skew policy.
func kubeletsAhead(starts []world.Start) []string {
	var running []world.Start
	for _, start := range starts {
		running = slices.DeleteFunc(running, func(s world.Start) bool { return s.Machine == start.Machine && s.Component == start.Component })
		if start.Version == "" {
			continue
		}
		for _, other := range running {
			kubelet, server := start, other
			if other.Component == "kubelet" {
				kubelet, server = other, start
			}
			if other.Cluster == start.Cluster && other.Component != start.Component &&
				semver.Compare(semver.MajorMinor(kubelet.Version), semver.MajorMinor(server.Version)) > 0 {
				return []string{fmt.Sprintf("a kubelet ahead of an API server: %s on %s, %s on %s", kubelet.Version, kubelet.Machine, server.Version, server.Machine)}
			}
		}
		running = append(running, start)
	}
	return nil
}
