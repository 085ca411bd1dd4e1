package machined

import (
	"fmt"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// The life of a static pod, in Talos's time.
const (
	// containerStart is the time from admitting a pod to starting its process.
	containerStart = 8 * time.Second
	// apiServerWarmUp is how long the API server runs before it opens its port. It exceeds
	// podStatusPeriod, so that Talos always reports the pod ready too early.
	apiServerWarmUp = 16 * time.Second
	// probeWarmUp is how long the other components take to pass their startup probes.
	probeWarmUp = 5 * time.Second
	// recoveryTime is added to the warm-up of a pod whose predecessor kept crashing.
	recoveryTime = time.Minute
	// apiServerGrace is the whole termination grace period, which open watches use up.
	apiServerGrace = 30 * time.Second
	// exitTime is how long any other process takes to exit, on SIGTERM or on a bad flag.
	exitTime = 2 * time.Second
	// The kubelet doubles the delay between restarts within these bounds.
	firstBackOff, maxBackOff = 10 * time.Second, 5 * time.Minute
)

// podRun is one revision of a static pod, from its admission by the kubelet. Its state is a pure
// function of time.
type podRun struct {
	spec podSpec
	pace Pace
	uid  string
	// admitted is on the machine's clock; startTime is the same instant on the clock of resource
	// metadata, which clients compare it with.
	admitted, startTime time.Time
	// pull delays the first container.
	pull time.Duration
	// recovers is set if the pod replaces one that kept crashing.
	recovers bool
	// terminated is when the pod received SIGTERM, or zero.
	terminated time.Time
}

// containerState describes a pod's latest container.
type containerState struct {
	created, running bool
	restarts         int32
	// started is this container's start, and crashed that of the last one to exit (zero if none).
	// Both are measured from the pod's admission.
	started, crashed time.Duration
}

func (r *podRun) container(now time.Time) containerState {
	if !r.terminated.IsZero() {
		now = r.terminated
	}
	age := now.Sub(r.admitted)
	c := containerState{started: r.pace.Of(r.pull + containerStart)}
	c.created = age >= c.started
	if !c.created || !r.spec.crashes {
		c.running = c.created
		return c
	}
	for delay := firstBackOff; age >= c.started+r.pace.Of(exitTime+delay); delay = min(2*delay, maxBackOff) {
		c.crashed = c.started
		c.started += r.pace.Of(exitTime + delay)
		c.restarts++
	}
	c.running = age < c.started+r.pace.Of(exitTime)
	if !c.running {
		c.crashed = c.started
	}
	return c
}

// working reports whether the process has finished starting and does its job. r may be nil.
func (r *podRun) working(now time.Time) bool {
	if r == nil || r.spec.crashes || !r.terminated.IsZero() {
		return false
	}
	warmUp := probeWarmUp
	if r.spec.name == k8s.APIServerID {
		warmUp = apiServerWarmUp
	}
	if r.recovers {
		warmUp += recoveryTime
	}
	return now.Sub(r.admitted) >= r.pace.Of(r.pull+containerStart+warmUp)
}

// ended reports whether a terminated pod is gone, so that its successor can start.
func (r *podRun) ended(now time.Time) bool {
	grace := exitTime
	if r.spec.name == k8s.APIServerID && !r.spec.crashes && r.container(now).running {
		grace = apiServerGrace
	}
	return !r.terminated.IsZero() && now.Sub(r.terminated) >= r.pace.Of(grace)
}

// status returns what the kubelet reports about the pod.
func (r *podRun) status(now time.Time) corev1.PodStatus {
	c := r.container(now)
	container := corev1.ContainerStatus{
		Name: r.spec.name, Image: r.spec.image, RestartCount: c.restarts,
		// The API server has no probes: it is ready whenever its process exists.
		Ready: r.working(now) || c.running && r.spec.name == k8s.APIServerID,
	}
	phase := corev1.PodPending
	if c.created {
		phase, container.ContainerID = corev1.PodRunning, fmt.Sprintf("containerd://%s-%d", r.uid, c.restarts)
	}
	switch {
	case c.running:
		container.State.Running = &corev1.ContainerStateRunning{StartedAt: metav1.NewTime(r.startTime.Add(c.started))}
	case c.created:
		container.State.Waiting = &corev1.ContainerStateWaiting{Reason: "CrashLoopBackOff"}
	default:
		container.State.Waiting = &corev1.ContainerStateWaiting{Reason: "ContainerCreating"}
	}
	if c.crashed > 0 {
		at := r.startTime.Add(c.crashed)
		container.LastTerminationState.Terminated = &corev1.ContainerStateTerminated{
			ExitCode: 1, Reason: "Error", StartedAt: metav1.NewTime(at), FinishedAt: metav1.NewTime(at.Add(r.pace.Of(exitTime))),
		}
	}
	ready := corev1.ConditionFalse
	if container.Ready {
		ready = corev1.ConditionTrue
	}
	return corev1.PodStatus{
		Phase: phase, StartTime: &metav1.Time{Time: r.startTime}, ContainerStatuses: []corev1.ContainerStatus{container},
		Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: ready}, {Type: corev1.ContainersReady, Status: ready}},
	}
}
