package model

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
)

// FaultKind is what a [Fault] does.
type FaultKind int

// The kinds of faults.
const (
	// Hang holds the machine at a point until the fault is removed or the machine reboots.
	Hang FaultKind = iota
	// Fail makes a call return the fault's code and text. At BeforeWipe it skips the wipe.
	Fail
	// DropEffect makes a call succeed without effect.
	DropEffect
	// EndEarly truncates a snapshot in transit.
	EndEarly
	// Damage corrupts a snapshot in transit.
	Damage
)

// Values of [Fault.Method] other than the names of Talos methods.
const (
	AnySequence     = "Reboot, Reset or Shutdown"
	BeforeJoin      = "before the member is added"
	AfterMemberAdd  = "after the member is added"
	BeforePromotion = "before the learner is promoted"
	BeforeStopping  = "before the services stop"
	BeforeGoingDown = "after the services have stopped"
	BeforeWipe      = "before the wipe"
	// AfterPartitioning is in a first install. A power cut there leaves a disk with META that cannot boot.
	AfterPartitioning = "after the installer has partitioned the disk"
)

// Fault makes a call or a step of a machine go wrong.
type Fault struct {
	Method string
	Kind   FaultKind
	// Times limits how often the fault applies. Zero means always.
	Times int
	Code  codes.Code
	Text  string
	// Reached is notified, without blocking, when the fault applies.
	Reached chan<- struct{}

	applied int
}

// Inject adds a fault.
func (m *Machine) Inject(f Fault) (remove func()) {
	m.faults = append(m.faults, &f)
	return func() { m.faults = slices.DeleteFunc(m.faults, func(other *Fault) bool { return other == &f }) }
}

// ClearFaults removes all injected faults.
func (m *Machine) ClearFaults() { m.faults = nil }

// Faulty reports whether the machine has an injected fault.
func (m *Machine) Faulty() bool { return len(m.faults) > 0 }

// fault uses up one application of a matching fault. It returns nil if there is none.
func (m *Machine) fault(method string, kind FaultKind) *Fault {
	sequence := method == "Reboot" || method == "Reset" || method == "Shutdown"
	for _, f := range m.faults {
		if f.Kind == kind && (f.Method == method || sequence && f.Method == AnySequence) && (f.Times == 0 || f.applied < f.Times) {
			f.applied++
			select {
			case f.Reached <- struct{}{}:
			default:
			}
			return f
		}
	}
	return nil
}

// hangs reports whether a fault holds the machine at the point.
func (m *Machine) hangs(point string) bool {
	if m.hungAt != nil && m.hungAt.Method == point && slices.Contains(m.faults, m.hungAt) {
		return true
	}
	f := m.fault(point, Hang)
	m.hungAt = cmp.Or(f, m.hungAt)
	return f != nil
}

// pass calls then as soon as no fault holds the machine at the point.
func (m *Machine) pass(point string, then func()) {
	if m.hangs(point) {
		m.Until, m.then = m.now().Add(time.Second), func() { m.pass(point, then) }
		return
	}
	then()
}

// spoil applies the faults of a method that transfers a snapshot.
func (m *Machine) spoil(method string, data []byte) []byte {
	if m.fault(method, EndEarly) != nil {
		return data[:len(data)/2]
	}
	if m.fault(method, Damage) != nil {
		data = slices.Clone(data)
		data[len(data)/2] ^= 0xff
	}
	return data
}
