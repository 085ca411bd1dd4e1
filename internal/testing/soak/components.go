package soak

import (
	"fmt"
	"strconv"
	"time"

	"ichor.maesh.dev/talos"
)

// Settings that Talos accepts and that then stop a component.
const (
	flagStopsAPIServer = "soak-stops-apiserver"
	flagStopsKubelet   = "soak-stops-kubelet"
	flagStopsEtcd      = "soak-stops-etcd" // read at boot only
	settingStopsBoot   = "soak-stops-boot"
)

// The delays of an API server's restart.
const (
	podFetch      = 15 * time.Second // until the kubelet notices a changed definition
	podGrace      = 30 * time.Second // until the old container has exited
	podStartup    = 10 * time.Second // until a new container passes /readyz
	statusRefresh = 15 * time.Second
)

// apiServer is a control plane's static pod. The zero value has no definition.
type apiServer struct {
	flags    string
	revision int
	changed  time.Time
	// running is the revision of the latest container.
	running int
	started time.Time
	crashes bool
	// status is what Talos last fetched from the kubelet.
	status    talos.StaticPod
	refreshed time.Time
}

func (m *machine) apiServerStep(now time.Time) {
	a := &m.api
	if !m.power || m.stage != stageRunning || m.service != "Running" {
		*a = apiServer{}
		return
	}
	if flags := fmt.Sprint(m.active.provider.Cluster().APIServer().ExtraArgs()); flags != a.flags {
		a.flags, a.revision, a.changed = flags, a.revision+1, now
	}
	if a.running == 0 || a.running != a.revision && now.Sub(a.changed) >= podFetch+podGrace {
		a.running, a.started, a.crashes = a.revision, now, m.active.has(flagStopsAPIServer)
	}
	if now.Sub(a.refreshed) < statusRefresh {
		return
	}
	a.refreshed, a.status = now, talos.StaticPod{Started: a.started, Ready: true}
	if restarts := int(now.Sub(a.started) / statusRefresh); a.crashes && restarts > 0 {
		a.status = talos.StaticPod{Started: a.started, Waiting: "CrashLoopBackOff", Restarts: restarts}
	}
}

// serves reports whether the machine's API server passes /readyz.
func (m *machine) serves(now time.Time) bool {
	a := m.api
	stopped := a.running == 0 || a.crashes || a.running != a.revision && now.Sub(a.changed) >= podFetch
	return m.power && m.stage == stageRunning && !stopped && now.Sub(a.started) >= podStartup && m.etcd != nil && m.etcd.quorumFor(m)
}

func (m *machine) observeAPIServer(now time.Time, o *talos.Observation) {
	pod := m.api.status
	pod.Name, pod.Revision, pod.Current = "kube-apiserver", strconv.Itoa(m.api.revision), !pod.Started.Before(m.api.changed)
	o.StaticPods, o.APIServer = []talos.StaticPod{pod}, talos.Readyz{Ready: talos.No, Detail: "nothing listens"}
	if m.serves(now) {
		o.APIServer = talos.Readyz{Ready: talos.Yes}
	}
}

// notReady returns why the machine is not ready in fact, whatever it shows, or "".
func (m *machine) notReady(now time.Time) string {
	switch {
	case !m.power || m.stage != stageRunning:
		return fmt.Sprintf("it is %q", m.stage)
	case m.active.has(flagStopsKubelet):
		return "its kubelet does not run"
	case m.controlPlane() && !m.serves(now):
		return "its API server does not serve"
	case m.api.running != m.api.revision:
		return "its API server runs an old config"
	}
	return ""
}
