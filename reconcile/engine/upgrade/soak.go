package upgrade

import (
	"maps"
	"slices"
	"time"

	"golang.org/x/mod/semver"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/render"
)

// maxSoaks is how many versions of Talos, and of Kubernetes, a state remembers.
const maxSoaks = 20

// soakInterval is how often an unchanged record is written. A restart loses at most that much.
func soakInterval(t core.Timing) time.Duration { return 5 * t.Reread }

// TrackSoaks adds the time for which the cluster was observed and healthy to the versions that it
// runs. It must run after the status is written, because healthy assesses that.
func TrackSoaks(d *steps.Decision, healthy func(*clusterstate.State) bool) {
	p, was := d.In.Promotion(), d.Next.Soaks
	if !p.Followed {
		d.Next.Soaks = nil
		return
	}
	now := observeSoaks(d)
	now.Healthy = healthy(d.Next)
	if was != nil {
		elapsed := d.In.ElapsedAtLeast(was.ObservedAt)
		same := func(a, b clusterstate.Soak) bool { return a.Version == b.Version && a.Mixed == b.Mixed }
		switch unobserved := p.SincePass > 2*(d.In.Timing.Steady+d.In.Timing.Observe); {
		case unobserved || now.Healthy != was.Healthy || !same(now.Talos, was.Talos) || !same(now.Kubernetes, was.Kubernetes):
			elapsed -= p.SincePass // The record is known to have held only until the previous pass.
		case elapsed < soakInterval(d.In.Timing):
			return
		}
		if !was.Healthy {
			elapsed = 0
		}
		now.Talos.Millis = credit(was.Talos, now.Talos, elapsed)
		now.Kubernetes.Millis = credit(was.Kubernetes, now.Kubernetes, elapsed)
	}
	d.Next.Soaks = now
}

// observeSoaks returns the versions of a record. An unreachable machine has its last known ones. A
// machine that is ahead of Git also has the version in Git, so a reverted version gains no time.
func observeSoaks(d *steps.Decision) *clusterstate.Soaks {
	var systems, releases []string
	for _, m := range d.In.Cluster.Machines {
		memory := d.Next.Machines[m.Metadata.Name]
		if !m.Spec.Approved || memory.Removed {
			continue
		}
		seen, _ := d.In.Observed(m.Metadata.Name)
		systems = append(systems, memory.TalosVersion)
		if core.TalosAhead(seen) {
			systems = append(systems, seen.Config.Installer.Version)
		}
		releases = append(releases, kubernetesOf(memory), imagename.ReleaseOf(seen.Config.Images.Kubelet))
		for _, c := range []render.Component{render.APIServer, render.Kubelet} {
			if target := imagename.ReleaseOf(seen.Config.Targets.Of(c)); semver.Compare(target, imagename.ReleaseOf(seen.Config.Images.Of(c))) < 0 {
				releases = append(releases, target)
			}
		}
	}
	return &clusterstate.Soaks{ObservedAt: d.In.Timestamp(), Talos: lowest(systems), Kubernetes: lowest(releases)}
}

// kubernetesOf returns the last known release of a control plane's API server or a worker's kubelet.
func kubernetesOf(memory *clusterstate.MachineState) string {
	return imagename.ReleaseOf("image:" + memory.Kubernetes)
}

// lowest returns the lowest of the known versions, and whether there is another.
func lowest(versions []string) clusterstate.Soak {
	if versions = slices.DeleteFunc(versions, func(v string) bool { return v == "" }); len(versions) == 0 {
		return clusterstate.Soak{}
	}
	version := slices.MinFunc(versions, semver.Compare)
	return clusterstate.Soak{Version: version, Mixed: slices.ContainsFunc(versions, func(v string) bool { return v != version })}
}

// credit returns the times of a record after it has held for elapsed.
func credit(was, now clusterstate.Soak, elapsed time.Duration) map[string]int64 {
	millis := map[string]int64{}
	maps.Copy(millis, was.Millis)
	if elapsed > 0 && was.Version != "" && !was.Mixed {
		millis[was.Version] += elapsed.Milliseconds()
	}
	// A downgrade of the whole cluster rejects the newer versions.
	if now.Version != "" && !now.Mixed {
		maps.DeleteFunc(millis, func(version string, _ int64) bool { return semver.Compare(version, now.Version) > 0 })
	}
	if len(millis) > maxSoaks {
		delete(millis, slices.MinFunc(slices.Collect(maps.Keys(millis)), semver.Compare))
	}
	return millis
}
