package model

import (
	"time"

	"golang.org/x/mod/semver"
	"google.golang.org/grpc/codes"
)

// From Talos 1.15, a controller manages etcd's membership, and the boot does not wait for it
// (internal/app/machined/pkg/controllers/etcd/membership.go). Machine.Service is then what the
// Talos client reports for each phase. The simulator has the resources behind that.

// etcdRetryInterval is how often Talos starts a failed etcd service again.
const etcdRetryInterval = 30 * time.Second

func (m *Machine) controlsMembership() bool {
	return semver.Compare(semver.MajorMinor(m.Version), "v1.15") >= 0
}

// checkMembershipRequest accepts a bootstrap only from a machine that is trying to join.
func (m *Machine) checkMembershipRequest() error {
	switch {
	case m.Service == "Finished":
		return refusal("etcd member left the cluster, the machine should be rebooted to join the cluster back")
	case m.EtcdStarting():
		return failure(codes.AlreadyExists, "etcd data directory is not empty")
	case m.Service != "Preparing" && m.Service != "Failed":
		return refusal("etcd is not ready yet")
	}
	return nil
}

// retryEtcdPull keeps the pending start of a service whose image could not be pulled.
func (m *Machine) retryEtcdPull(failure string) {
	if m.ServiceMessage != failure {
		m.SetEtcdService("Preparing", failure)
	}
	if m.now().Sub(m.ServiceChanged) >= etcdRetryInterval {
		delete(m.pulling, m.etcdImage())
		m.ServiceChanged = m.now()
	}
}

// discardLearner makes a learner that a reboot has interrupted join from the start. That needs a quorum.
func (m *Machine) discardLearner() {
	if m.controlsMembership() && m.Learner && m.promoteAt.IsZero() && m.Etcd.Quorum(m.Cluster) {
		m.Etcd.Remove(m.Member)
		m.WipeEtcd()
		m.prepareEtcd(nil)
	}
}

// etcdHoldsBoot reports whether the boot waits for the machine to be an etcd voter.
func (m *Machine) etcdHoldsBoot() bool {
	if m.controlsMembership() {
		return false
	}
	return m.Service == "Waiting" || !m.HasImage(m.etcdImage()) && m.Service != "Running" || m.Etcd == nil || m.Learner || !m.Etcd.Has(m.Member)
}
