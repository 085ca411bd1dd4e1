package model

import (
	"context"
	"time"
)

// A component that a config has broken does not work as soon as that config is gone. Its restarts
// back off, and the restarts keep the machine busy.

// Keys of [Machine.Delays].
const (
	DelayKubeletRecovery   = "kubelet recovers"
	DelayAPIServerRecovery = "API server recovers"
	DelayBusyAnswer        = "busy answer"
)

// stepKubelet records that the active config keeps the kubelet from running.
func (m *Machine) stepKubelet() {
	if m.Up() && m.Active.Has(FlagStopsKubelet) {
		m.kubeletRecovers = m.now().Add(m.Delay(DelayKubeletRecovery, 15*time.Second, time.Minute))
	}
}

// kubeletBroken reports whether a config stops the kubelet, or did so too recently.
func (m *Machine) kubeletBroken() bool {
	return m.Active.Has(FlagStopsKubelet) || m.now().Before(m.kubeletRecovers)
}

// apiServerBroken reports whether the API server's container crashes, or has only just replaced one that did.
func (m *Machine) apiServerBroken() bool {
	return m.API.Crashes || m.now().Before(m.API.recovers)
}

// Recovering reports whether a machine has yet to recover from a harmful config that it no longer runs.
func (m *Machine) Recovering() bool { return m.busy() && !m.Harmed() }

func (m *Machine) busy() bool { return m.Up() && (m.kubeletBroken() || m.apiServerBroken()) }

// awaitAnswer takes as long as a busy machine needs to answer. That stays within the timeout of one read.
func (c Client) awaitAnswer(ctx context.Context, m *Machine) {
	c.Cluster.Lock()
	var latency time.Duration
	if m.busy() {
		latency = m.Delay(DelayBusyAnswer, time.Second, 4*time.Second)
	}
	c.Cluster.Unlock()
	if latency == 0 {
		return
	}
	select {
	case <-ctx.Done():
	case <-time.After(latency):
	}
}
