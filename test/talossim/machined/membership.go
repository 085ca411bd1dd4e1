package machined

import (
	"context"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	etcdres "github.com/siderolabs/talos/pkg/machinery/resources/etcd"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"ichor.maesh.dev/test/talossim/member"
)

// From Talos 1.15, a controller decides how etcd gets its data, and loads the service only afterwards
// (internal/app/machined/pkg/controllers/etcd/membership.go). Here the service does that work, and is
// not listed meanwhile.

// etcdRetryInterval is how often Talos starts a failed etcd service again.
const etcdRetryInterval = 30 * time.Second

func (m *Machine) controlsMembership() bool { return m.atLeast("v1.15") }

// setMembership publishes the phase. It does nothing on earlier releases.
func (m *Machine) setMembership(phase etcdres.MembershipPhase, failure string) {
	if !m.controlsMembership() {
		return
	}
	r := etcdres.NewMembershipStatus()
	r.TypedSpec().Phase = phase
	r.TypedSpec().Error = failure
	m.put(r)
}

func (m *Machine) membership() etcdres.MembershipPhase {
	r, found := get(m.ctx, m.st, etcdres.NewMembershipStatus())
	if !found {
		return etcdres.MembershipPhasePreparing
	}
	return r.TypedSpec().Phase
}

// lists reports whether ServiceList shows a service.
func (m *Machine) lists(id string) bool {
	if id != "etcd" || !m.controlsMembership() {
		return true
	}
	phase := m.membership()
	return phase != etcdres.MembershipPhasePreparing && phase != etcdres.MembershipPhaseJoining
}

// launch gets etcd's data or membership, and then its image. Talos gives up on neither.
func (e *etcdService) launch(ctx context.Context) error {
	phase, err := e.becomeMember(ctx)
	if err != nil {
		return err
	}
	m := e.m
	m.setMembership(phase, "")
	m.defineEtcd()
	for {
		err := m.pullForService(ctx, m.etcdImage())
		if err == nil || ctx.Err() != nil {
			return err
		}
		m.services.get("etcd").update(stateFailed, "Failed to run pre stage: %s", err)
		if err := m.pace.Sleep(ctx, etcdRetryInterval); err != nil {
			return err
		}
	}
}

func (e *etcdService) becomeMember(ctx context.Context) (etcdres.MembershipPhase, error) {
	m := e.m
	e.initialCluster = ""
	e.learner = 0
	var failure string
	if e.recover && !m.volumes.notEmpty(etcdDataPath) {
		if err := e.restore(); err != nil {
			failure = "failed to recover etcd from the snapshot: " + err.Error()
			e.bootstrap = false
			if err := m.emptyEtcdData(); err != nil {
				return 0, err
			}
		}
	}
	e.recover = false
	if m.volumes.notEmpty(etcdDataPath) {
		return etcdres.MembershipPhaseMember, nil
	}
	if e.bootstrap {
		e.initialCluster = m.hostname() + "=" + member.PeerURL(m.cfg.Address)
		return etcdres.MembershipPhaseMember, nil
	}
	m.setMembership(etcdres.MembershipPhaseJoining, failure)
	for ctx.Err() == nil {
		initial, id, err := m.joinCluster(ctx)
		if err == nil {
			e.initialCluster = initial
			e.learner = id
			return etcdres.MembershipPhaseLearner, nil
		}
	}
	return 0, ctx.Err()
}

func (m *Machine) emptyEtcdData() error {
	if err := m.volumes.removeAll(etcdDataPath); err != nil {
		return err
	}
	return m.volumes.mkdir(etcdDataPath)
}

// refuseBootstrap follows RequestBootstrap in internal/pkg/etcd.
func (m *Machine) refuseBootstrap() error {
	if !m.controlsMembership() {
		if m.volumes.notEmpty(etcdDataPath) {
			return status.Error(codes.AlreadyExists, "etcd data directory is not empty")
		}
		return nil
	}
	switch m.membership() {
	case etcdres.MembershipPhaseJoining:
		return nil
	case etcdres.MembershipPhasePreparing:
		return status.Error(codes.FailedPrecondition, "etcd is not ready yet")
	case etcdres.MembershipPhaseLeaving, etcdres.MembershipPhaseLeft:
		return status.Error(codes.FailedPrecondition, "etcd member left the cluster, the machine should be rebooted to join the cluster back")
	}
	return status.Error(codes.AlreadyExists, "etcd data directory is not empty")
}

// requestBootstrap ends the attempts to join. A request that meets the data of an earlier one has no effect.
func (m *Machine) requestBootstrap(ctx context.Context, in *machine.BootstrapRequest) error {
	if err := m.services.stop(ctx, "etcd"); err != nil {
		return err
	}
	m.etcd.meet()
	e := &etcdService{m: m, bootstrap: true, recover: in.GetRecoverEtcd(), skipSum: in.GetRecoverSkipHashCheck()}
	m.services.replace(m.etcdDef(e))
	return m.services.start("etcd")
}
