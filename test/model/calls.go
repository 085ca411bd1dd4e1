package model

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"

	"ichor.maesh.dev/talos"
)

// change makes a mutating call. check returns the call's effect, or the error that Talos would.
func (s *Session) change(ctx context.Context, call Call, check func(*Machine) (effect func(), err error)) error {
	m := s.Machine
	call.Machine = m
	return s.client.around(ctx, s, call, func(ctx context.Context) error {
		return s.call(ctx, call.Method, func(*Machine) error {
			effect, err := check(m)
			if err != nil {
				return err
			}
			if call.Dropped = effect == nil || m.fault(call.Method, DropEffect) != nil; call.Dropped {
				effect = func() {}
			}
			s.client.accept(call, effect)
			return nil
		})
	})
}

func (s *Session) ApplyConfig(ctx context.Context, request talos.ApplyRequest) error {
	action := map[talos.ApplyMode]string{talos.ApplyTry: "config-try", talos.ApplyStaged: "config-stage", talos.ApplyNoReboot: "config-confirm"}[request.Mode]
	if s.Maintenance() {
		action = "first-config"
	}
	call := Call{Method: "ApplyConfiguration", Action: action, Note: action}
	if !s.Machine.Cluster.scripted {
		call.Config, _ = ParseConfig(request.Config) // validate reports the error.
	}
	return s.change(ctx, call, func(m *Machine) (func(), error) {
		config, err := m.validate(request)
		return func() { m.apply(config, request) }, err
	})
}

// sequence takes the machine down. While another sequence runs, Talos answers OK and drops the call.
func (s *Session) sequence(ctx context.Context, call Call, stage string, done func(*Machine)) error {
	return s.change(ctx, call, func(m *Machine) (func(), error) {
		if m.GoingDown() {
			return nil, nil
		}
		return func() {
			m.DownBy = call.Action
			m.GoDown(stage, func() { done(m) })
		}, nil
	})
}

func (s *Session) Reboot(ctx context.Context, mode talos.RebootMode) error {
	return s.sequence(ctx, Call{Method: "Reboot", Action: "reboot"}, StageRebooting, func(m *Machine) { m.restart(mode) })
}

func (s *Session) Shutdown(ctx context.Context, _ bool) error {
	return s.sequence(ctx, Call{Method: "Shutdown", Action: "shutdown"}, StageStopping, (*Machine).PowerOff)
}

func (s *Session) Reset(ctx context.Context, request talos.ResetRequest) error {
	call := Call{Method: "Reset", Action: "reset-ephemeral", Note: strings.Join(request.Partitions, " ")}
	state := slices.Contains(request.Partitions, "STATE")
	if state {
		call.Action = "reset-machine"
	}
	return s.sequence(ctx, call, StageResetting, func(m *Machine) {
		if m.fault(BeforeWipe, Fail) != nil {
			m.BootUp()
			return
		}
		m.WipeEtcd()
		if !request.ForEtcd || !m.EtcdPartition {
			clear(m.stored)
			m.Cluster.Storage.wipe(m.Name)
		}
		if state {
			m.Persistent = m.UserData
			m.Wiped++
		}
		if request.WholeDisk {
			m.Preinstalled = false
			m.halfWritten = false
			m.Leftovers = nil
		}
		if m.BootUp(); !request.Reboot {
			m.PowerOff()
		}
	})
}

func (s *Session) RestartService(ctx context.Context, id string) error {
	return s.change(ctx, Call{Method: "ServiceRestart", Action: "restart-service", Note: id}, func(m *Machine) (func(), error) {
		if id == "kubelet" {
			return m.restartKubelet, nil
		}
		if _, exists := m.ExtraServices[id]; exists {
			return func() { m.ExtraServices[id] = m.now() }, nil
		}
		return nil, failure(codes.Unknown, fmt.Sprintf("service %q doesn't support restart operation via API", id))
	})
}

func (m *Machine) restartKubelet() {
	if m.Hung == "kubelet" {
		m.Hung = ""
	}
	m.KubeletStarted = m.now()
	m.deletePodStatuses()
}

// checkBootstrap requires an empty control plane whose etcd service exists and does not run.
func (m *Machine) checkBootstrap() error {
	switch {
	case !m.ControlPlane():
		return failure(codes.Unimplemented, "bootstrap is only available on control plane nodes")
	case !m.timeInSync():
		return failure(codes.FailedPrecondition, "time is not in sync yet")
	case m.Etcd != nil:
		return failure(codes.AlreadyExists, "etcd data directory is not empty")
	case m.controlsMembership():
		return m.checkMembershipRequest()
	case m.Service != "Preparing" && m.Service != "Finished" && m.Service != "Failed" && !m.etcdAwaitsCondition():
		return refusal("bootstrap is not available yet")
	}
	return m.interruptEtcd()
}

func (s *Session) Bootstrap(ctx context.Context) error {
	return s.change(ctx, Call{Method: "Bootstrap", Action: "bootstrap"}, func(m *Machine) (func(), error) {
		return func() { m.prepareEtcd(m.Bootstrap) }, m.checkBootstrap()
	})
}

func (s *Session) UploadSnapshot(ctx context.Context, snapshot io.Reader) error {
	data, err := io.ReadAll(snapshot)
	if err != nil {
		return err
	}
	return s.change(ctx, Call{Method: "EtcdRecover", Action: "upload"}, func(m *Machine) (func(), error) {
		if !m.mounted() {
			return nil, refusal("EPHEMERAL is not mounted")
		}
		return func() { m.Upload = m.spoil("EtcdRecover", data) }, nil
	})
}

func (s *Session) RecoverEtcd(ctx context.Context) error {
	return s.change(ctx, Call{Method: "Bootstrap", Action: "recover"}, func(m *Machine) (func(), error) {
		return func() { m.prepareEtcd(m.Recover) }, m.checkBootstrap()
	})
}

func (s *Session) RemoveMember(ctx context.Context, id uint64) error {
	return s.change(ctx, Call{Method: "EtcdRemoveMemberByID", Action: "remove-member", Member: id}, func(m *Machine) (func(), error) {
		switch {
		case m.observeEtcd().Members == nil:
			return nil, ErrNoAnswer
		case !m.Etcd.Has(id):
			return nil, failure(codes.NotFound, "etcdserver: member not found")
		case !m.Etcd.removable(m.Cluster, id):
			return nil, failure(codes.Unavailable, "etcdserver: unhealthy cluster")
		}
		return func() { m.Etcd.Remove(id) }, nil
	})
}

func (s *Session) LeaveEtcd(ctx context.Context) error {
	return s.change(ctx, Call{Method: "EtcdLeaveCluster", Action: "leave"}, func(m *Machine) (func(), error) {
		switch {
		case m.Etcd == nil:
			return nil, failure(codes.Unknown, "etcd does not run")
		case m.observeEtcd().Members == nil:
			return nil, ErrNoAnswer
		case len(m.Etcd.Members) == 1:
			return nil, failure(codes.Unknown, "etcdserver: re-configuration failed due to not enough started members")
		case !m.Etcd.removable(m.Cluster, m.Member):
			return nil, failure(codes.Unknown, "etcdserver: unhealthy cluster")
		}
		return m.Leave, nil
	})
}

func (s *Session) Defragment(ctx context.Context) error {
	return s.change(ctx, Call{Method: "EtcdDefragment", Action: "defragment"}, func(m *Machine) (func(), error) {
		if m.Etcd == nil || m.Service != "Running" {
			return nil, ErrNoAnswer
		}
		return func() { m.Etcd.defragment(m.Member) }, nil
	})
}

func (s *Session) ForfeitLeadership(ctx context.Context) error {
	return s.change(ctx, Call{Method: "EtcdForfeitLeadership", Action: "forfeit-leadership"}, func(m *Machine) (func(), error) {
		if m.Etcd == nil || !m.Etcd.QuorumFor(m) {
			return nil, ErrNoAnswer
		}
		return func() {
			if m.Etcd.Leader == m.Member {
				m.Etcd.moveLeader(m.Cluster)
			}
		}, nil
	})
}
