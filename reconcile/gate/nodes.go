package gate

import (
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/health"
	"ichor.maesh.dev/talos/secretbundle"
)

// NewNodes returns [Nodes] backed by the Talos API.
func NewNodes(client *talos.Client) Nodes {
	return clientNodes{talos.MachinesOf(client, func(s *talos.Session) Session { return s }), client}
}

type clientNodes struct {
	talos.Machines[Session]
	client *talos.Client
}

var _ TalosNodes = clientNodes{}

// snapshotLimit bounds a whole stream; one that brings nothing is given up long before.
const snapshotLimit = 6 * time.Hour

func (n clientNodes) Member(target talos.Target) backup.Node { return etcdMember{n.client, target} }

func (n clientNodes) Recovery() recovery.Nodes { return recovery.TalosNodes(n.client) }

// etcdMember asks with the least role that may: Talos lets a reader see the status, and not take a snapshot.
type etcdMember struct {
	client *talos.Client
	target talos.Target
}

func (m etcdMember) Name() string { return m.target.Name }

func (m etcdMember) EtcdStatus(ctx context.Context) (backup.EtcdStatus, error) {
	session, err := m.client.Dial(ctx, m.target, secretbundle.RoleReader)
	if err != nil {
		return backup.EtcdStatus{}, err
	}
	defer session.Close()
	seen, err := session.EtcdStatus(ctx)
	if err != nil {
		return backup.EtcdStatus{}, err
	}
	return backup.EtcdStatus{MemberID: seen.MemberID, Leader: seen.Leader, Learner: seen.Learner, Errors: seen.Errors}, nil
}

func (m etcdMember) EtcdSnapshot(ctx context.Context) (io.ReadCloser, error) {
	return m.stream(ctx, secretbundle.RoleEtcdBackup, (*talos.Session).EtcdSnapshot)
}

func (m etcdMember) EtcdDatabase(ctx context.Context) (io.ReadCloser, error) {
	return m.stream(ctx, secretbundle.RoleAdmin, (*talos.Session).EtcdDatabase)
}

func (m etcdMember) stream(ctx context.Context, role secretbundle.Role, open func(*talos.Session, context.Context) (io.ReadCloser, error)) (io.ReadCloser, error) {
	session, err := m.client.Dial(ctx, m.target, role)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, snapshotLimit)
	stream, err := open(session, ctx)
	if err != nil {
		cancel()
		return nil, errors.Join(err, session.Close())
	}
	return &memberStream{ReadCloser: stream, cancel: cancel, session: session}, nil
}

type memberStream struct {
	io.ReadCloser
	cancel  context.CancelFunc
	session *talos.Session
}

func (s *memberStream) Close() error {
	err := s.ReadCloser.Close()
	s.cancel()
	return errors.Join(err, s.session.Close())
}

func (n clientNodes) ProbeCAs(ctx context.Context, target talos.Target, apiPort int) (secretbundle.CAStage, error) {
	return n.client.ProbeCAs(ctx, target, apiPort)
}

func (n clientNodes) Close() error { return n.client.Close() }

func (n clientNodes) CheckTimeServers(ctx context.Context, target talos.Target) (string, error) {
	session, err := n.client.Dial(ctx, target, secretbundle.RoleOperator)
	if err != nil {
		return "", errors.Join(talos.ErrNoConnection, err)
	}
	defer session.Close()
	return session.CheckTimeServers(ctx)
}

func (n clientNodes) CheckRegistry(ctx context.Context, target talos.Target, image string) (string, error) {
	session, err := n.client.Dial(ctx, target, secretbundle.RoleOperator)
	if err != nil {
		return "", errors.Join(talos.ErrNoConnection, err)
	}
	defer session.Close()
	return session.CheckRegistry(ctx, image)
}

func (n clientNodes) SandboxImage(ctx context.Context, target talos.Target) (string, error) {
	session, err := n.client.Dial(ctx, target, secretbundle.RoleReader)
	if err != nil {
		return "", err
	}
	defer session.Close()
	return session.SandboxImage(ctx)
}

func (n clientNodes) KernelValues(ctx context.Context, target talos.Target, names []string) (map[string]string, error) {
	session, err := n.client.Dial(ctx, target, secretbundle.RoleAdmin)
	if err != nil {
		return nil, err
	}
	defer session.Close()
	return session.KernelValues(ctx, names)
}

func (n clientNodes) LastLines(ctx context.Context, target talos.Target, log health.Log, count int) (lines []string, err error) {
	session, err := n.client.Dial(ctx, target, secretbundle.RoleReader)
	if err != nil {
		return nil, err
	}
	defer session.Close()
	request := talos.LogRequest{Service: log.Name, Tail: count, Limit: logLimit}
	if log.StaticPod {
		containers, err := session.Containers(ctx)
		if err != nil {
			return nil, err
		}
		containers = talos.StaticPodContainers(containers, log.Name)
		at := slices.IndexFunc(containers, func(c talos.Container) bool { return c.Exited == log.Exited })
		if at < 0 {
			return nil, errors.New("its container is gone")
		}
		request.Container = containers[at].ID
	}
	err = session.Log(ctx, request, func(line string) {
		lines = append(lines[max(0, len(lines)+1-count):], line)
	})
	return lines, err
}

// logLimit bounds the bytes that LastLines reads.
const logLimit = 4 << 20
