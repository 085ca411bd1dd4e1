package model

import (
	"context"
	"fmt"
	"strings"
	"time"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/talos"
)

// Two sysctls that the bridge CNI plugin sets to 1 whenever a pod starts. Talos does not notice, and writes its own
// values again only at a boot or when the declared sysctls change.
const (
	// Forwarding at 0 makes the pods of workloads unready after [Cluster.LateAfter].
	Forwarding = "net.ipv4.ip_forward"
	// HarmlessForwarding has no effect on pods.
	HarmlessForwarding = "net.ipv6.conf.all.forwarding"
)

// sysctlsWritten identifies the last time that Talos wrote the machine's sysctls.
func (m *Machine) sysctlsWritten() string {
	if m.Active == nil || m.Active.Provider == nil {
		return ""
	}
	return fmt.Sprint(m.Boot, m.Active.Provider.SysctlConfig())
}

// startSandbox does what the CNI plugin does for each new pod.
func (m *Machine) startSandbox() { m.Node.overwritten = m.sysctlsWritten() }

// stepSysctls forgets an overwrite once Talos has written the sysctls again.
func (m *Machine) stepSysctls() {
	if m.Node != nil && m.Node.configSeen != m.Active {
		m.Node.configSeen = m.Active
		if !m.sysctlsOverwritten() {
			m.Node.overwritten = ""
		}
	}
}

func (m *Machine) sysctlsOverwritten() bool {
	return m.Node != nil && m.Node.overwritten != "" && m.Node.overwritten == m.sysctlsWritten()
}

// StopsForwarding reports whether the machine's config turns Forwarding off, whatever the kernel has now.
func (m *Machine) StopsForwarding() bool { return m.Active != nil && m.Active.hurt == Forwarding }

// KernelValues answers as [talos.Session.KernelValues] does, for the declared sysctls.
func (c Client) KernelValues(ctx context.Context, target talos.Target, names []string) (values map[string]string, err error) {
	err = c.connect(ctx, target, "KernelValues", 15*time.Second, func(m *Machine) error {
		if !m.Answers() || m.Active == nil {
			return ErrNoAnswer
		}
		values = map[string]string{}
		for _, name := range names {
			key := strings.TrimPrefix(name, "sysctl ")
			value, declared := m.Active.Provider.SysctlConfig()[key]
			if (key == Forwarding || key == HarmlessForwarding) && m.sysctlsOverwritten() {
				value = "1"
			}
			if declared && m.kernel()[name] == fact.Yes {
				values[name] = value + "\n"
			}
		}
		return nil
	})
	return values, err
}
