package model

import (
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/kube/workload"
)

const (
	// flapSeconds is how long a flapping pod keeps its readiness, at least.
	flapSeconds = 20
	// mostEnded is how many ended pods of a workload survive garbage collection.
	mostEnded = 100
)

// startFailures has what a new pod reports, by the hurt that keeps it from starting.
var startFailures = map[string]string{
	SettingStopsMounts:    "container app waits in ContainerCreating: MountVolume.MountDevice failed",
	DeadMirror:            "container app waits in ImagePullBackOff: " + DeadMirror + ": no such host",
	SettingRejectsPods:    "it has not started",
	SettingStopsSandboxes: "container app waits in ContainerCreating: Failed to create pod sandbox",
	SettingLosesRuntime:   "container app waits in ContainerCreating: no runtime for " + Runtime + " is configured",
	WrongDNS:              "container app is not ready",
}

// stuck reports whether the pod's machine keeps it from starting.
func (r replica) stuck() bool { return startFailures[r.hurt] != "" }

// runPod does what the kubelet of a running machine does with a pod.
func (w *Workload) runPod(r *replica, now time.Time) {
	m := r.on
	rebooted := r.boot != 0 && r.boot != m.Boot
	if r.boot != m.Boot {
		m.startSandbox()
	}
	r.boot = m.Boot
	r.lastRan = now
	r.flapping = w.Flaps && Draw(m.Cluster.seed, "flap", r.name, now.Unix()/flapSeconds)%5 == 0
	if w.Crashes {
		_, running := r.crashLoop(now)
		r.flapping = running >= crashRun
	}
	switch {
	case m.hurt == SettingRejectsPods:
		w.endPod(r, now)
	case r.stuck() && r.hurt == m.hurt:
	case rebooted && m.hurt == SettingStopsMounts: // A pod that was not drained mounts its volumes again.
		r.hurt = SettingStopsMounts
	case rebooted && m.hurt == SettingStopsSandboxes:
		r.hurt = SettingStopsSandboxes
	case m.hurt == SettingFailsLate && min(now.Sub(m.hurtSince), now.Sub(r.scheduled)) >= m.Cluster.LateAfter:
		r.hurt = SettingFailsLate
	case m.hurt == Forwarding && now.Sub(m.hurtSince) >= m.Cluster.LateAfter:
		r.hurt = Forwarding
	case strings.Contains(m.Cluster.Synced[w.Manifest], SettingStopsWorkload):
		r.hurt = SettingStopsWorkload
	case strings.Contains(m.Cluster.Synced[w.Manifest], SettingCrashesWorkload) && now.Sub(r.scheduled) >= m.Cluster.LateAfter:
		r.hurt = SettingCrashesWorkload
	case m.Cluster.servicesBroken():
		r.hurt = FlagBreaksServices
	default:
		r.hurt = ""
		r.rejections = 0
	}
}

const (
	crashRun   = 20 * time.Second
	crashCycle = 70 * time.Second
)

// crashLoop returns how often a crashing pod has restarted, and the time since its last start.
func (r replica) crashLoop(now time.Time) (restarts int, running time.Duration) {
	age := max(now.Sub(r.scheduled)-podStart, 0)
	return int(age / crashCycle), age % crashCycle
}

// endPod kills a running pod or rejects a new one, and replaces it. As in Kubernetes, a killed pod gives no reason.
func (w *Workload) endPod(r *replica, now time.Time) {
	pod := w.pod(*r)
	pod.Ready = false
	pod.Leaving = true
	pod.Ended = true
	pod.Rejected = r.hurt == SettingRejectsPods
	pod.Cause = "it has ended"
	if pod.Rejected {
		pod.Cause = "SysctlForbidden: Pod was rejected"
	}
	w.ended = append(w.ended, pod)
	if len(w.ended) > mostEnded {
		oldest := max(0, slices.IndexFunc(w.ended, func(pod workload.Pod) bool { return pod.Rejected }))
		w.ended = slices.Delete(w.ended, oldest, oldest+1)
	}
	rejections := r.rejections + 1
	*r = w.newPod(now)
	r.rejections = rejections
}

func (c *Cluster) servicesBroken() bool {
	return strings.Contains(c.Synced["10-kube-proxy"], FlagBreaksServices)
}

// HasOnlyRejectedPods reports whether, for some workload, the machine has rejected pods and no other.
func (m *Machine) HasOnlyRejectedPods() bool {
	rejectedHere := func(pod workload.Pod) bool { return pod.Rejected && pod.Node == m.Name }
	return slices.ContainsFunc(m.Cluster.Workloads, func(w *Workload) bool {
		return w.count(m) == 0 && slices.ContainsFunc(w.ended, rejectedHere)
	})
}
