package model

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"time"

	"google.golang.org/grpc/codes"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/talos"
)

// Session is a connection to one boot of a machine. Its methods are those of talos.Session.
type Session struct {
	Machine     *Machine
	client      Client
	boot        int
	fingerprint string
}

// Session returns a connection to the machine's current boot without dialling.
func (c Client) Session(m *Machine) *Session {
	seen := c.view(m)
	s := &Session{Machine: m, client: c, boot: seen.Boot}
	if seen.Stage == StageMaintenance {
		s.fingerprint = seen.Fingerprint()
	}
	return s
}

// failure returns an error as the Talos client does, which bounds the text of a node.
func failure(code codes.Code, message string) error {
	return &talos.CallError{Code: code, Message: printable.Shorten(message, 300)}
}

func refusal(message string) error { return failure(codes.FailedPrecondition, message) }

// call runs do if the connection is still open, and converts errors to those of the Talos client.
func (s *Session) call(ctx context.Context, method string, do func(seen *Machine) error) error {
	err := s.client.request(ctx, s.Machine, method, time.Hour, func() error {
		seen := s.client.view(s.Machine)
		switch {
		case ctx.Err() != nil:
			return ErrNoAnswer
		case seen.Boot != s.boot || !seen.Answers() || s.Maintenance() != (seen.Stage == StageMaintenance):
			return errors.New("the connection broke")
		}
		if f := s.Machine.fault(method, Fail); f != nil {
			return failure(f.Code, f.Text)
		}
		return do(seen)
	})
	if err == nil || errors.Is(err, ErrKilled) {
		return err
	}
	failed := &talos.CallError{Code: codes.Unavailable, Message: err.Error()}
	if !errors.As(err, &failed) && errors.Is(err, ErrNoAnswer) {
		failed.Code = codes.DeadlineExceeded
	}
	failed.Machine, failed.Doing = s.Machine.Name, "calling "+method
	return failed
}

func read[T any](ctx context.Context, s *Session, method string, get func(*Machine) T) (value T, err error) {
	err = s.call(ctx, method, func(m *Machine) error { value = get(m); return nil })
	return value, err
}

func (s *Session) Maintenance() bool   { return s.fingerprint != "" }
func (s *Session) Fingerprint() string { return s.fingerprint }
func (s *Session) Close() error        { return nil }

func (s *Session) UUID(ctx context.Context) (string, error) {
	return read(ctx, s, "UUID", func(m *Machine) string { return m.UUID })
}

func (s *Session) BootID(ctx context.Context) (string, error) {
	return read(ctx, s, "BootID", (*Machine).BootID)
}

func (s *Session) Stage(ctx context.Context) (talos.Stage, error) {
	o, err := read(ctx, s, "Stage", (*Machine).Observe)
	return talos.Stage{Name: o.Stage, Ready: o.Ready, Unmet: o.Unmet}, err
}

func (s *Session) Services(ctx context.Context) ([]talos.Service, error) {
	return read(ctx, s, "ServiceList", (*Machine).services)
}

func (s *Session) ConfigDigests(ctx context.Context) (active, persistent string, err error) {
	o, err := read(ctx, s, "ConfigDigests", (*Machine).Observe)
	return o.ActiveDigest, o.PersistentDigest, err
}

func (s *Session) APIServer(ctx context.Context) (fact.Fact, error) {
	return read(ctx, s, "Containers", func(m *Machine) fact.Fact {
		return factOf(m.Etcd != nil && m.Stage == StageRunning || m.now().Before(m.ServesUntil))
	})
}

func (s *Session) EtcdData(ctx context.Context) (fact.Fact, error) {
	o, err := read(ctx, s, "EtcdData", (*Machine).observeEtcd)
	return o.Data, err
}

func (s *Session) EtcdStatus(ctx context.Context) (o talos.EtcdObservation, err error) {
	err = s.call(ctx, "EtcdStatus", func(m *Machine) error {
		if o = m.observeEtcd(); o.Members == nil {
			return ErrNoAnswer
		}
		return nil
	})
	return o, err
}

func (s *Session) Members(ctx context.Context) ([]talos.EtcdMember, error) {
	o, err := s.EtcdStatus(ctx)
	return o.Members, err
}

func (s *Session) EtcdSnapshot(ctx context.Context) (stream io.ReadCloser, err error) {
	err = s.call(ctx, "EtcdSnapshot", func(m *Machine) error {
		if m.Etcd == nil || m.Service != "Running" || !m.Etcd.Has(m.Member) {
			return errors.New("etcd does not answer")
		}
		stream = io.NopCloser(bytes.NewReader(m.spoil("EtcdSnapshot", m.Etcd.snapshot(m.now()))))
		return nil
	})
	return stream, err
}

// EtcdDatabase reads the member's file, which has no checksum, whether or not etcd runs.
func (s *Session) EtcdDatabase(ctx context.Context) (stream io.ReadCloser, err error) {
	err = s.call(ctx, "EtcdDatabase", func(m *Machine) error {
		if m.Etcd == nil {
			return fs.ErrNotExist
		}
		stream = io.NopCloser(bytes.NewReader(m.spoil("EtcdDatabase", m.Database())))
		return nil
	})
	return stream, err
}
