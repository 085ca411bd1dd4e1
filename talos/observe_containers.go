package talos

import (
	"slices"
	"strings"
	"sync"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
)

// Static pod statuses freeze while the kubelet cannot reach the API, which is when they matter
// most. The container list does not. It has no restart count and keeps only the last exited
// container, so exits are counted across observations.

// maxExits bounds the exited containers that are remembered per component.
const maxExits = 8

// exitLog remembers the exited containers of each component's current pod.
type exitLog struct {
	mu   sync.Mutex
	pods map[string]*podExits
}

type podExits struct {
	revision, sandbox string
	ids               []string
}

// correct overrides a pod's status if the runtime shows that its container has exited.
func (e *exitLog) correct(pod *StaticPod, containers []*machineapi.ContainerInfo) {
	var sandbox string
	var exited []string
	running := false
	for _, c := range containers {
		switch {
		case !strings.HasPrefix(c.GetPodId(), "kube-system/"+pod.Name+"-"):
		case c.GetName() == c.GetPodId():
			sandbox = c.GetInternalId()
		case c.GetName() != pod.Name:
		case c.GetStatus() == criExited:
			exited = append(exited, c.GetId())
		default:
			running = true // or about to
		}
	}
	exits := e.count(pod, sandbox, exited)
	if running || len(exited) == 0 {
		return
	}
	pod.Ready, pod.Image = false, ""
	if exits > 1 {
		pod.Waiting, pod.Current, pod.Restarts = "CrashLoopBackOff", true, max(pod.Restarts, exits-1)
	} else if pod.Waiting == "" {
		pod.Waiting = "Terminated"
	}
}

// count returns how many containers have exited since the pod's definition or sandbox changed.
func (e *exitLog) count(pod *StaticPod, sandbox string, exited []string) int {
	e.mu.Lock()
	defer e.mu.Unlock()
	known := e.pods[pod.Name]
	if known == nil || known.revision != pod.Revision || known.sandbox != sandbox {
		if e.pods == nil {
			e.pods = map[string]*podExits{}
		}
		known = &podExits{revision: pod.Revision, sandbox: sandbox}
		e.pods[pod.Name] = known
	}
	for _, id := range exited {
		if len(known.ids) < maxExits && !slices.Contains(known.ids, id) {
			known.ids = append(known.ids, id)
		}
	}
	return len(known.ids)
}
