package talos

import "ichor.maesh.dev/schema"

// Target identifies the machine to connect to.
type Target struct {
	// Name is used in messages.
	Name string
	// Endpoint is host or host:port as in TalosMachine.spec.endpoint; the port is 50000 unless
	// given.
	Endpoint string
	// ControlPlane is set if the machine is declared as a control plane, so that etcd is observed.
	ControlPlane bool
	// Fallbacks are other endpoints at which Locate looks for the machine with this UUID. It is an
	// array so that targets stay comparable.
	Fallbacks [3]string
	UUID      string
	// Layouts makes an observation include the disks with their layouts, in any mode.
	Layouts bool
	// Links also reads the network links of a configured machine.
	Links bool
	// SkipDiscovery leaves out the discovered members. Every machine lists all others, so reading
	// them from all takes quadratic time.
	SkipDiscovery bool
}

// Address returns host:port.
func (t Target) Address() string { return schema.MachineSpec{Endpoint: t.Endpoint}.Address() }

// Host returns the host without port or brackets.
func (t Target) Host() string { return schema.MachineSpec{Endpoint: t.Endpoint}.Host() }
