package soak

import (
	"slices"
	"time"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/test/support/storetest"
)

// Two computers take turns with a fleet. They share Git, the machines and the backups, and each has its own state.

// stateStore is one computer's state.
type stateStore struct {
	store    *storetest.Memory
	location string
}

func newStateStore(location string) stateStore { return stateStore{storetest.NewMemory(), location} }

// currentStore returns the state that the agents use.
func (w *World) currentStore() stateStore {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.stateStore
}

// stateID returns the ID of the state that the agents use.
func (w *World) stateID() string {
	return objectstore.LocationHash(&agentStore{p: &process{state: w.currentStore()}})
}

// changeHands gives a fleet at rest to the other computer. In half of the cases, that one runs an
// operation, and the first takes the fleet back while the file is still valid.
func (r *run) changeHands() bool {
	if !r.takeTurn() {
		return false
	}
	if !r.oneIn(2, "and back") {
		return true
	}
	r.until(20*time.Minute*r.pace(), r.atRest)
	switch r.oneOf("operation", "reboot", "shutdown", "restart") {
	case "reboot":
		r.signReboot()
	case "shutdown":
		r.shutDownCluster()
	default:
		r.signNode("", "restart-service", "    service: kubelet\n")
	}
	r.takeTurn()
	return true
}

func (r *run) atRest() bool { return r.over() || len(r.unsettled()) == 0 }

// takeTurn waits until the fleet is at rest, moves to the other computer, and signs the adoptions that
// the status then asks for. It returns false if the fleet has not come to rest.
func (r *run) takeTurn() bool {
	if !r.until(20*time.Minute*r.pace(), r.atRest) || r.over() {
		return false
	}
	r.switchComputer()
	for _, c := range r.fleet.clusters {
		r.until(5*time.Minute*r.pace(), func() bool { return r.adoptAsPrinted(c) })
	}
	return true
}

// switchComputer stops the agents, which start again with the other state.
func (r *run) switchComputer() {
	for _, h := range r.hosts {
		if h.process != nil {
			h.process.kill("because the fleet changes hands")
		}
	}
	r.w.befell("change of hands")
	r.locked(func() {
		w := r.w
		w.stateStore, w.idle = w.idle, w.stateStore
		for _, h := range r.hosts {
			h.applied = ""
		}
		w.sayLocked("the agents now use the state at %s", w.location)
	})
}

// adoptAsPrinted signs the adoption of a cluster once its status prints that command.
func (r *run) adoptAsPrinted(c *wantedCluster) bool {
	state := r.stateOf(c.c)
	if state == nil || state.OperationsFrom == "" {
		return false
	}
	remedies, _ := printedRemedies(state)
	n := slices.IndexFunc(remedies, func(x remedy) bool { return x.Kind == schema.OperationAdoptCluster })
	return n >= 0 && r.runRemedy(c, state, remedies[n]) != ""
}
