package soak

import (
	"time"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/test/model"
)

// breakages are the events that outlast the faults. Only the remedy that the status prints ends them.
func breakages() []event {
	return []event{{4, (*run).workerDies}, {4, (*run).serviceHangs}, {4, (*run).etcdFills}, {4, (*run).memberBreaks}, {2, (*run).pushDefragment}}
}

func (r *run) workerDies() bool {
	_, m := r.aMachine(schema.RoleWorker)
	if m == nil || m.Stage != model.StageRunning || m.Node == nil {
		return false
	}
	r.w.say("%s/%s dies", m.Cluster.Name, m.Name)
	r.w.befell("dead worker")
	r.locked(func() { m.PowerOff(); m.Dead, m.TouchedAt, m.DownBy = true, time.Now(), "" })
	return true
}

// loseConfig leaves the operator to approve the machine again.
func (r *run) loseConfig() bool {
	_, m := r.aMachine("")
	if m == nil || m.Stage != model.StageRunning || m.Node == nil {
		return false
	}
	r.w.say("%s/%s starts without its config", m.Cluster.Name, m.Name)
	r.w.befell("lost config")
	r.locked(func() {
		m.LoseConfig()
		m.TouchedAt = time.Now()
		m.DownBy = ""
	})
	return true
}

func (r *run) serviceHangs() bool {
	_, m := r.aMachine("")
	if m == nil || m.Stage != model.StageRunning || m.Node == nil {
		return false
	}
	service := "kubelet"
	if m.ControlPlane() && r.oneIn(2, "etcd") {
		service = "etcd"
	}
	r.w.say("%s hangs on %s/%s", service, m.Cluster.Name, m.Name)
	r.w.befell(service + " hangs")
	r.locked(func() { m.Hung, m.TouchedAt = service, time.Now() })
	return true
}
