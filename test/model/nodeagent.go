package model

import "time"

// agentUpdate is the replacement of one of the node agent's pods by its controller.
type agentUpdate struct {
	generation, template int64
	on                   *Machine
	// leaves is when the old pod is gone, and starts when the new one is ready.
	leaves, starts time.Time
}

// RestartAgent replaces the node agent's pod on the machine, like 'kubectl rollout restart'. The old
// pod needs the given time to stop. Devices and drivers are not affected.
func (m *Machine) RestartAgent(stopping time.Duration) {
	u := &m.Cluster.agentUpdate
	u.generation++
	u.on = m
	u.leaves = m.now().Add(stopping)
	u.starts = u.leaves.Add(podStart)
}

// UpdateAgent is RestartAgent with a new pod template.
func (m *Machine) UpdateAgent(stopping time.Duration) {
	m.Cluster.agentUpdate.template++
	m.RestartAgent(stopping)
}

func (m *Machine) agentLeaving() bool {
	return m.Cluster.agentUpdate.on == m && m.now().Before(m.Cluster.agentUpdate.leaves)
}

func (m *Machine) agentReplaced() bool {
	return m.Cluster.agentUpdate.on == m && m.now().Before(m.Cluster.agentUpdate.starts)
}
