package machined

import (
	"context"
	"errors"
	"time"
)

// inhibitorTimeout is how long Talos waits for the kubelet's shutdown inhibitor (internal/pkg/logind).
const inhibitorTimeout = 20 * time.Minute

// FreezeKubelet stops the kubelet's process from responding, until its service is stopped.
func (m *Machine) FreezeKubelet() { m.kubelet.frozen.Store(true) }

func (k *kubelet) health(context.Context) error {
	if k.frozen.Load() {
		return errors.New("the kubelet's health endpoint timed out")
	}
	return nil
}

// stopPods is the phase in which a reboot, shutdown or reset asks the kubelet to end its pods. A
// frozen kubelet never releases its inhibitor.
func (m *Machine) stopPods(taskName string) phase {
	return one("cleanup", taskName, func(ctx context.Context) error {
		inhibited, cancel := m.pace.after(ctx, m.pace.Of(inhibitorTimeout))
		defer cancel()
		m.pace.Poll(inhibited, time.Second, func() bool { return !m.kubelet.frozen.Load() })
		return m.pace.Sleep(ctx, stopTime)
	})
}
