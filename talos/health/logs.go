package health

import (
	"slices"
	"strings"

	"ichor.maesh.dev/talos"
)

// Log is the log that is most likely to explain a problem.
type Log struct {
	// Name is a service, a static pod or talos.KernelLog.
	Name      string
	StaticPod bool
	// Exited reports that the component's process has ended, so that its last lines have the cause.
	Exited bool
}

// LogOf selects the log for one of a machine's problems.
func LogOf(o talos.Observation, p Problem) Log {
	if n := slices.IndexFunc(o.StaticPods, func(pod talos.StaticPod) bool { return pod.Name == p.Component }); n >= 0 {
		pod := o.StaticPods[n]
		exited := pod.Waiting == "CrashLoopBackOff" || pod.Waiting == "Terminated"
		if !exited && (pod.Waiting != "" || pod.Started.IsZero()) {
			return Log{Name: Kubelet} // It has not created the container.
		}
		return Log{Name: pod.Name, StaticPod: true, Exited: exited && pod.Current && !pod.Outdated}
	}
	service, listed := talos.ServiceNamed(o.Services, p.Component)
	switch {
	case listed && (service.State == "Running" || service.State == "Finished"):
		return Log{Name: service.ID}
	case listed && strings.Contains(service.Message, "going to restart"):
		return Log{Name: service.ID, Exited: true}
	case p.Component == Node:
		return Log{Name: Kubelet}
	case strings.HasSuffix(p.Component, "/definition"):
		return Log{Name: "controller-runtime"}
	}
	// Talos reports there what the boot, or a service that has no process, is waiting for.
	return Log{Name: talos.KernelLog}
}
