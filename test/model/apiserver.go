package model

import (
	"fmt"
	"strconv"
	"time"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/render"
)

// The delays of an API server's restart.
const (
	podFetch      = 15 * time.Second // until the kubelet notices a changed definition
	podGrace      = 30 * time.Second // until the old container has exited
	podStartup    = 10 * time.Second // until a new container passes /readyz
	statusRefresh = 15 * time.Second
)

// APIServer is a control plane's static pod. The zero value has no definition.
type APIServer struct {
	flags    string
	Revision int
	changed  time.Time
	// Running is the revision of the latest container.
	Running int
	Started time.Time
	Crashes bool
	// recovers is when a container that has replaced a crashing one can serve.
	recovers time.Time
	// advertised is the Node's address at the container's start.
	advertised string
	// badImage is set while only its image makes it crash. It recovers when that is repaired.
	badImage bool
	// blocked is set while a container that started under an etcd alarm cannot make its first writes.
	blocked bool
	image   string
	// CAs are those that the container started with, the issuing one first.
	CAs     []string
	etcdCAs []string
	// Status is what Talos last fetched from the kubelet.
	Status    talos.StaticPod
	refreshed time.Time
}

// StepAPIServer advances the static pod to the given time.
func (m *Machine) StepAPIServer(now time.Time) {
	a := &m.API
	if !m.Powered || m.Stage != StageRunning || !m.hasStaticPods() {
		*a = APIServer{}
		return
	}
	if flags := m.Active.apiServer; flags != a.flags {
		a.flags, a.Revision, a.changed = flags, a.Revision+1, now
	}
	if (a.Running == 0 || a.Running != a.Revision && now.Sub(a.changed) >= podFetch+podGrace) && m.pullLeft(m.Active.Images.APIServer) == 0 {
		if a.Crashes {
			a.recovers = now.Add(m.Delay(DelayAPIServerRecovery, 20*time.Second, 2*time.Minute))
		}
		a.advertised = m.nodeIP()
		a.Running, a.Started, a.Crashes = a.Revision, now, m.Active.Has(FlagStopsAPIServer) || m.Active.hasRemovedFlag()
		a.image, a.CAs = m.Active.Images.APIServer, m.Active.kubernetesCAs
		a.etcdCAs = m.Active.etcdCAs
		a.badImage = !a.Crashes && m.Cluster.imageFault(a.image) == ImageNeverReady
		a.Crashes, a.blocked = a.Crashes || a.badImage, m.Cluster.ReadOnly()
	}
	if a.badImage && m.Cluster.imageFault(a.image) != ImageNeverReady {
		a.Crashes, a.badImage, a.Started = false, false, now
	}
	if a.blocked && !m.Cluster.ReadOnly() {
		a.blocked, a.Started = false, now
	}
	if now.Sub(a.refreshed) < statusRefresh {
		return
	}
	a.refreshed, a.Status = now, talos.StaticPod{Started: a.Started, Ready: true, Image: a.image}
	if restarts := int(now.Sub(a.Started) / statusRefresh); (a.Crashes || a.blocked) && restarts > 0 {
		a.Status = talos.StaticPod{Started: a.Started, Waiting: "CrashLoopBackOff", Restarts: restarts}
	}
}

// Serves reports whether the machine's API server passes /readyz.
func (m *Machine) Serves() bool {
	a, now := m.API, m.now()
	stopped := a.Running == 0 || m.apiServerBroken() || a.blocked || !m.reachesEtcd() || a.Running != a.Revision && now.Sub(a.changed) >= podFetch
	return m.Powered && m.Stage == StageRunning && !stopped && now.Sub(a.Started) >= podStartup && m.Etcd != nil && m.Etcd.Has(m.Member) && m.Etcd.QuorumFor(m)
}

// ServingRelease returns the version of the machine's API server if it serves, or "".
func (m *Machine) ServingRelease() string {
	if !m.Serves() {
		return ""
	}
	return imagename.ReleaseOf(m.API.image)
}

func (m *Machine) observeAPIServer(o *talos.Observation) {
	if m.Cluster.scripted {
		return
	}
	pod := m.API.Status
	pod.Name, pod.Revision, pod.Current = "kube-apiserver", strconv.Itoa(m.API.Revision), !pod.Started.Before(m.API.changed)
	o.StaticPods, o.APIServer = []talos.StaticPod{pod}, talos.Readyz{Ready: fact.No, Detail: "nothing listens"}
	if m.Serves() {
		o.APIServer = talos.Readyz{Ready: fact.Yes, Version: imagename.ReleaseOf(m.API.image)}
	}
	if m.Cluster.imageFault(m.Active.Images.Kubelet) == ImageNeverReady { // Talos drops the pods' statuses without a kubelet.
		o.StaticPods = []talos.StaticPod{{Name: pod.Name, Revision: pod.Revision}}
		return
	}
	// The other static pods restart at once.
	for _, c := range []render.Component{render.ControllerManager, render.Scheduler} {
		image := m.Active.Images.Of(c)
		o.StaticPods = append(o.StaticPods, talos.StaticPod{Name: string(c), Image: image, Started: time.Unix(1, 0), Current: true,
			Ready: m.Cluster.imageFault(image) != ImageNeverReady && (c != render.ControllerManager || !m.Cluster.Plugins || m.managerRuns())})
	}
}

// NotReady returns why the machine is not ready in fact, whatever it shows, or "".
func (m *Machine) NotReady() string {
	switch {
	case !m.Powered || m.Stage != StageRunning:
		return fmt.Sprintf("it is %q", m.Stage)
	case m.kubeletBroken():
		return "its kubelet does not run"
	case m.ControlPlane() && !m.Serves():
		return "its API server does not serve"
	case m.API.Running != m.API.Revision:
		return "its API server runs an old config"
	}
	return ""
}
