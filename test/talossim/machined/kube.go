package machined

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"

	"ichor.maesh.dev/test/talossim/kubeapi"
)

const (
	// kubePeriod is how often the static pods advance.
	kubePeriod = time.Second
	// apiServerAgain is the pause after a failed start (not scaled).
	apiServerAgain = 5 * time.Second
)

// kubeControl drives the [staticPods] of a control plane, and serves the Kubernetes API while the
// API server's pod works.
type kubeControl struct {
	m *Machine

	// Only publishComponents uses these, one config change at a time.
	secrets, configFiles versionCounter
	// manifestsDue is set until the manifests of the active config have been applied.
	manifestsDue atomic.Bool

	mu         sync.Mutex
	over       bool // the boot ends: nothing is served any more
	serving    bool
	server     *kubeapi.Server // nil also where somebody else's serves
	clusterID  string          // that it serves
	again      time.Time       // when a server that could not start is tried next
	restarting sync.Mutex
}

func (k *kubeControl) run(ctx context.Context) {
	m := k.m
	for m.pace.wait(ctx, max(m.pace.Of(kubePeriod), pollFloor)) == nil {
		if m.conf.machineType().IsControlPlane() {
			m.pods.sync()
			m.vip.sync(m.conf.current())
			k.serve(m.conf.current(), m.pods.pod(k8s.APIServerID).working(m.pace.Clock.Now()))
		}
	}
}

// APIServerArgs returns the extra arguments that the API server's current pod was started with.
func (m *Machine) APIServerArgs() []string {
	if pod := m.pods.pod(k8s.APIServerID); pod != nil {
		return slices.Clone(pod.spec.args)
	}
	return nil
}

// Config returns the active config, or nil.
func (m *Machine) Config() config.Provider { return m.conf.current() }

// serve starts or ends the API server.
func (k *kubeControl) serve(p config.Provider, wanted bool) {
	m := k.m
	k.mu.Lock()
	defer k.mu.Unlock()
	if !wanted {
		k.endLocked()
		return
	}
	if k.over || k.serving || m.pace.Clock.Now().Before(k.again) {
		return
	}
	version := m.recordStart(k8s.APIServerID, m.pods.pod(k8s.APIServerID).spec.image)
	if !m.cfg.ForeignKubernetes {
		server, err := m.startAPIServer(p, version)
		if err != nil {
			m.log.Error("the Kubernetes API doesn't start", "err", err)
			k.again = m.pace.Clock.Now().Add(apiServerAgain)
			return
		}
		k.server = server
	}
	k.serving, k.clusterID = true, clusterID(p)
	m.cfg.World.Kubernetes.Serve(k.clusterID, m.cfg.Address, m.signKubelet)
}

func (k *kubeControl) endLocked() {
	if !k.serving {
		return
	}
	k.m.cfg.World.Kubernetes.Serve(k.clusterID, k.m.cfg.Address, nil)
	if k.server != nil {
		k.server.Close()
	}
	k.serving, k.server = false, nil
}

// gone is the end of the machine's API server with the boot.
func (k *kubeControl) gone() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.over = true
	k.endLocked()
}

// restartKubelet makes the kubelet take up what has changed: its Service resource goes and comes back.
func (k *kubeControl) restartKubelet() {
	m := k.m
	m.spawn(func(ctx context.Context) {
		k.restarting.Lock()
		defer k.restarting.Unlock()
		if m.services.get("kubelet") == nil || m.status.leaving() {
			return
		}
		if err := m.services.stop(ctx, "kubelet"); err != nil {
			return
		}
		if ctx.Err() == nil && !m.status.leaving() {
			_ = m.services.start("kubelet") // it is registered
		}
	})
}
