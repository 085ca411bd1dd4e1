package talos

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	corev1 "k8s.io/api/core/v1"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/secretbundle"
)

// StaticPod is a control plane component that the machine's active config asks for.
type StaticPod struct {
	// Name is kube-apiserver, kube-controller-manager or kube-scheduler.
	Name string
	// Revision changes whenever Talos changes the pod's definition. It is empty if there is none.
	Revision string
	// Outdated reports that Talos has not updated the definition for the active config.
	Outdated bool
	// Started is when the latest container started, by the machine's clock; zero if none has.
	Started time.Time
	// Current reports whether that container started after the definition last changed.
	Current bool
	// Ready reports whether the container runs and passes its probes. The API server has no probe.
	Ready bool
	// Waiting is the kubelet's reason why no container runs, such as CrashLoopBackOff.
	Waiting  string
	Restarts int
	// Image is that of the running container; empty if none runs.
	Image string
	// Mirrored reports that Talos has no status for the pod, so that its mirror pod was read.
	Mirrored bool
}

// controlPlane reads the static pods and the API server's readiness. It runs after the other
// reads, because the active config says what to expect.
func (l *look) controlPlane(ctx context.Context) {
	if !l.target.ControlPlane {
		return
	}
	active := l.observation.Active
	// If the read fails, the expected pods remain listed and are not ready.
	l.observation.StaticPods = expectedPods(active)
	l.read(ctx, "reading its static pods", l.client.limits.read, func(ctx context.Context) (func(*Observation), error) {
		admin, _, err := l.client.observeLink(ctx, l.target, secretbundle.RoleAdmin, false)
		if err != nil {
			return nil, err
		}
		pods := expectedPods(active)
		if err = l.readStaticPods(ctx, admin, pods); err == nil {
			containers, _ := l.session.containers(ctx) // Without the list, the statuses count as they are.
			for n := range pods {
				l.cache().exits.correct(&pods[n], containers)
			}
		}
		return func(o *Observation) { o.StaticPods = pods }, err
	})
	l.observation.APIServer = Readyz{Ready: fact.No, Detail: "not checked, because etcd is not healthy"}
	if l.observation.Etcd.ServiceHealthy != fact.Yes {
		return
	}
	l.probe(ctx, "checking its API server", l.client.limits.read, func(ctx context.Context) (func(*Observation), error) {
		readyz := l.readyz(ctx, active)
		return func(o *Observation) { o.APIServer = readyz }, nil
	})
}

func expectedPods(active config.Provider) []StaticPod {
	unknown := active == nil || active.Machine() == nil
	pods := []StaticPod{{Name: k8s.APIServerID}}
	if unknown || active.K8sControllerManagerConfig().Enabled() {
		pods = append(pods, StaticPod{Name: k8s.ControllerManagerID})
	}
	if unknown || active.K8sSchedulerConfig().Enabled() {
		pods = append(pods, StaticPod{Name: k8s.SchedulerID})
	}
	return pods
}

// readStaticPods fills in pods from their definitions and the status that the kubelet reports.
func (l *look) readStaticPods(ctx context.Context, admin *Session, pods []StaticPod) error {
	s := l.session
	// From Talos 1.15, a reader cannot get the values of flags.
	definitions, err := list[*k8s.StaticPod](ctx, admin.state, k8s.NamespaceName, k8s.StaticPodType)
	if err != nil {
		return err
	}
	statuses, err := list[*k8s.StaticPodStatus](ctx, s.state, k8s.NamespaceName, k8s.StaticPodStatusType)
	if err != nil {
		return err
	}
	mirrored := len(statuses) == 0 && len(definitions) > 0 && signsServingCertificate(l.observation.Active)
	if mirrored {
		statuses = l.mirrorStatuses(ctx, definitions)
	}
	for n := range pods {
		for _, definition := range definitions {
			if definition.Metadata().ID() != pods[n].Name {
				continue
			}
			if pods[n], err = staticPodOf(definition, statuses); err != nil {
				return err
			}
			if pods[n].Outdated, err = admin.podOutdated(ctx, definition, l.observation.TalosVersion, l.observation.Active); err != nil {
				return err
			}
			pods[n].Waiting, pods[n].Image = s.fact(pods[n].Waiting), s.fact(pods[n].Image)
			pods[n].Mirrored = mirrored
		}
	}
	return nil
}

// staticPodOf combines a definition with its status.
//
// The status does not name the definition that it belongs to, and describes the old pod for up to
// a minute after a change. The container's start time tells the two apart. The pod's own start
// time does not: a static pod can inherit it from its predecessor's mirror pod.
func staticPodOf(definition *k8s.StaticPod, statuses []*k8s.StaticPodStatus) (StaticPod, error) {
	meta := definition.Metadata()
	pod := StaticPod{Name: meta.ID(), Revision: meta.Version().String()}
	container, err := containerStatus(pod.Name, statuses)
	if err != nil {
		return pod, err
	}
	pod.Restarts = int(container.RestartCount)
	switch state := container.State; {
	case state.Running != nil:
		pod.Started, pod.Ready = state.Running.StartedAt.Time, container.Ready
		pod.Image = container.Image
	case state.Terminated != nil:
		pod.Started, pod.Waiting = state.Terminated.StartedAt.Time, "Terminated"
	case state.Waiting != nil:
		pod.Waiting = state.Waiting.Reason
		if last := container.LastTerminationState.Terminated; last != nil {
			pod.Started = last.StartedAt.Time
		}
	}
	// Talos recreates an identical definition when etcd restarts, and the container keeps running.
	neverChanged := meta.Version().Value() <= 1
	pod.Current = !pod.Started.IsZero() && (neverChanged || !pod.Started.Before(meta.Updated().Truncate(time.Second)))
	// The runtime may report a bare image ID, or the same release under another repository.
	defined, _ := firstContainer(definition.TypedSpec().Pod)["image"].(string)
	if release := imagename.ReleaseOf(pod.Image); pod.Image != "" && pod.Current && (release == "" || release == imagename.ReleaseOf(defined)) {
		pod.Image = defined
	}
	return pod, nil
}

// containerStatus returns the status of a component's container, or the zero value.
func containerStatus(name string, statuses []*k8s.StaticPodStatus) (corev1.ContainerStatus, error) {
	for _, resource := range statuses {
		if !strings.HasPrefix(resource.Metadata().ID(), "kube-system/"+name+"-") {
			continue
		}
		var status corev1.PodStatus
		data, err := json.Marshal(resource.TypedSpec().PodStatus)
		if err != nil || json.Unmarshal(data, &status) != nil {
			return corev1.ContainerStatus{}, fmt.Errorf("cannot decode the status of %s", name)
		}
		for _, container := range status.ContainerStatuses {
			if container.Name == name {
				return container, nil
			}
		}
	}
	return corev1.ContainerStatus{}, nil
}
