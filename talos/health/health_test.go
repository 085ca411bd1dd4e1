package health

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/talos"
)

func controlPlane() talos.Observation {
	started := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	return talos.Observation{
		Mode: talos.ModeConfigured, Stage: "running", Ready: true, BootID: "boot", ActiveDigest: "config",
		Services: []talos.Service{{ID: Kubelet, State: "Running", Healthy: fact.Yes, Started: started}},
		StaticPods: []talos.StaticPod{
			{Name: APIServer, Revision: "2", Started: started, Current: true, Ready: true},
			{Name: "kube-scheduler", Revision: "1", Started: started, Current: true, Ready: true},
		},
		APIServer: talos.Readyz{Ready: fact.Yes},
	}
}

// Talos's own ready flag is set in every case.
func TestCheck(t *testing.T) {
	for want, change := range map[string]func(*talos.Observation){
		"": func(o *talos.Observation) { o.APIServer = talos.Readyz{Blocked: true} },
		"kube-apiserver fails /readyz (HTTP 500)":                  func(o *talos.Observation) { o.APIServer = talos.Readyz{Ready: fact.No, Detail: "HTTP 500"} },
		"kube-apiserver has not started":                           func(o *talos.Observation) { o.StaticPods[0] = talos.StaticPod{Name: APIServer} },
		"kube-apiserver has not restarted with the current config": func(o *talos.Observation) { o.StaticPods[0].Current = false },
		"kube-scheduler is not running (CrashLoopBackOff)":         func(o *talos.Observation) { o.StaticPods[1].Waiting = "CrashLoopBackOff" },
		"kube-scheduler is not ready":                              func(o *talos.Observation) { o.StaticPods[1].Ready = false },
		"kubelet is not running (Waiting)":                         func(o *talos.Observation) { o.Services[0].State = "Waiting" },
		"its Kubernetes Node is not Ready":                         func(o *talos.Observation) { o.NodeReady = fact.No },
		"the machine is booting":                                   func(o *talos.Observation) { o.Stage = "booting" },
	} {
		o := controlPlane()
		change(&o)
		require.Equal(t, want, Check(o).String())
	}
}

func TestCheck_CrashLoopOfOldConfigDoesNotCount(t *testing.T) {
	o := controlPlane()
	pod := &o.StaticPods[0]
	pod.Waiting, pod.Restarts = "CrashLoopBackOff", crashLoopRestarts
	require.True(t, Check(o)[0].CrashLoop)

	pod.Current = false
	require.False(t, Check(o)[0].CrashLoop)
}

func TestInstance(t *testing.T) {
	require.Equal(t, Instance(controlPlane()), Instance(controlPlane()))
	for name, change := range map[string]func(*talos.Observation){
		"boot":    func(o *talos.Observation) { o.BootID = "next" },
		"config":  func(o *talos.Observation) { o.ActiveDigest = "next" },
		"kubelet": func(o *talos.Observation) { o.Services[0].Started = o.Services[0].Started.Add(time.Second) },
		"pod":     func(o *talos.Observation) { o.StaticPods[1].Started = o.StaticPods[1].Started.Add(time.Second) },
	} {
		o := controlPlane()
		change(&o)
		require.NotEqual(t, Instance(controlPlane()), Instance(o), name)
	}
}
