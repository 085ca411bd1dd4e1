package model

import (
	"slices"
	"time"

	"google.golang.org/grpc/codes"
)

// etcdFirstWrites is the end of a slow start, during which a second bootstrap finds partial data.
const etcdFirstWrites = 15 * time.Second

// prepareEtcd loads the etcd service, and calls start, which may be nil, once it has its image.
// Like Talos, it cancels a pull that is in progress.
func (m *Machine) prepareEtcd(start func()) {
	delete(m.pulling, m.etcdImage())
	m.afterPull = start
	// A scripted clock may not have advanced since the last time.
	m.serviceLoaded = slices.MaxFunc([]time.Time{m.now(), m.serviceLoaded.Add(time.Nanosecond)}, time.Time.Compare)
	m.startEtcdService()
}

// pullEtcd reports whether the preparing etcd service has its image.
func (m *Machine) pullEtcd() bool {
	if m.pullLeft(m.etcdImage()) > 0 {
		return false
	}
	start := m.afterPull
	if !m.HasImage(m.etcdImage()) {
		failure := "failed to pull image " + m.etcdImage() + ": not found"
		if m.controlsMembership() {
			m.retryEtcdPull(failure)
			return false
		}
		m.afterPull = nil
		m.SetEtcdService("Failed", failure)
		return false
	}
	m.afterPull = nil
	if start != nil {
		start()
	}
	return true
}

// EtcdStarting reports whether an accepted bootstrap or recovery waits for its image.
func (m *Machine) EtcdStarting() bool { return m.afterPull != nil && m.Service == "Preparing" }

// AfterEtcdStart calls f once the start that is in progress, if any, has happened.
func (m *Machine) AfterEtcdStart(f func()) {
	if start := m.afterPull; m.EtcdStarting() {
		m.afterPull = func() { start(); f() }
		return
	}
	f()
}

// interruptEtcd is a bootstrap that meets the first seconds of an earlier one. Talos stops etcd,
// finds data, and leaves the service stopped. That data has no voters.
func (m *Machine) interruptEtcd() error {
	if !m.EtcdStarting() || m.pullLeft(m.etcdImage()) > etcdFirstWrites {
		return nil
	}
	m.Etcd, m.afterPull = &Etcd{}, nil
	m.SetEtcdService("Finished", "Bootstrap requested")
	return failure(codes.Unknown, "etcd data directory is not empty")
}
