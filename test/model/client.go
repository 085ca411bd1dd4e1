package model

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/connection"
	"ichor.maesh.dev/talos/secretbundle"
)

var (
	// ErrKilled from a hook means that the caller's process is dead. It is returned unchanged.
	ErrKilled = errors.New("this process is dead")
	// ErrNoAnswer from [Client.Reach] makes the request time out.
	ErrNoAnswer = errors.New("no answer in time")
)

// Call is a mutating call to Talos or Kubernetes.
type Call struct {
	Machine *Machine
	// Method is the API's name for the call and Action is Ichor's.
	Method, Action string
	// Member is the etcd member to remove. Note is any other argument.
	Member uint64
	Note   string
	BootID string
	At     time.Time
	// Dropped means that the call succeeded without effect.
	Dropped bool
	// Config is the config that is applied, if any.
	Config *Config
}

// Client is one process's access to a cluster. All hooks are optional.
type Client struct {
	Cluster *Cluster
	// Bundle, if set, limits the client to servers whose CA it has.
	Bundle *secretbundle.Bundle
	// Reach runs before each request and can delay or fail it. For Kubernetes, m is nil.
	Reach func(ctx context.Context, m *Machine, what string) error
	// Around wraps each mutating call. For Kubernetes, s is nil.
	Around func(ctx context.Context, s *Session, call Call, send func(context.Context) error) error
	// Accepted wraps the effect of each successful mutating call. It runs under the cluster's lock.
	Accepted func(call Call, effect func())
	// View substitutes what reads see of a machine. It runs under the cluster's lock.
	View func(*Machine) *Machine
}

func (c Client) view(m *Machine) *Machine {
	if c.View == nil {
		return m
	}
	return c.View(m)
}

func (c Client) around(ctx context.Context, s *Session, call Call, send func(context.Context) error) error {
	if c.Around == nil {
		return send(ctx)
	}
	return c.Around(ctx, s, call, send)
}

func (c Client) accept(call Call, effect func()) {
	call.BootID, call.At = call.Machine.BootID(), c.Cluster.now()
	c.Cluster.Journal = append(c.Cluster.Journal, call)
	if c.Accepted == nil {
		effect()
		return
	}
	c.Accepted(call, effect)
}

// request runs do under the cluster's lock if the network allows it. ErrNoAnswer is returned after
// the timeout.
func (c Client) request(ctx context.Context, m *Machine, what string, timeout time.Duration, do func() error) (err error) {
	if c.Reach != nil {
		err = c.Reach(ctx, m, what)
	}
	if err == nil {
		c.Cluster.Lock()
		if err = ErrNoAnswer; m == nil || !c.view(m).LockedOut() {
			err = do()
		}
		c.Cluster.Unlock()
	}
	if errors.Is(err, ErrNoAnswer) && !c.Cluster.scripted {
		select {
		case <-ctx.Done():
		case <-time.After(timeout):
		}
	}
	return err
}

// connect makes a request to the machine at the target's address.
func (c Client) connect(ctx context.Context, target talos.Target, what string, timeout time.Duration, do func(*Machine) error) error {
	ip, _, _ := strings.Cut(target.Endpoint, ":")
	c.Cluster.Lock()
	m := c.Cluster.find(func(m *Machine) bool { return m.IP == ip })
	c.Cluster.Unlock()
	if m == nil {
		return errors.New("no route to host")
	}
	c.awaitAnswer(ctx, m)
	return c.request(ctx, m, what, timeout, func() error {
		if m.Answers() && m.Stage != StageMaintenance && !c.reaches(secretbundle.AuthorityTalos, m.TalosCAs()) {
			return errUnknownAuthority
		}
		return do(m)
	})
}

// Observe implements talos.Machines.
func (c Client) Observe(ctx context.Context, target talos.Target) (o talos.Observation) {
	err := c.connect(ctx, target, "observe", 15*time.Second, func(m *Machine) error {
		if !c.view(m).observable() {
			return ErrNoAnswer
		}
		o = c.view(m).observe(!target.SkipDiscovery)
		if target.Links && o.Links == nil {
			o.Links = m.inventory()
		}
		if m.Misread != nil {
			m.Misread(&o)
		}
		return nil
	})
	if err != nil {
		return talos.Observation{At: c.Cluster.now(), Problem: err.Error()}
	}
	if !target.Layouts {
		return withoutLayouts(o)
	}
	return o
}

// Connect opens a session. A fingerprint selects maintenance mode.
func (c Client) Connect(ctx context.Context, target talos.Target, fingerprint string) (s *Session, err error) {
	err = c.connect(ctx, target, "dial", 4*time.Second, func(m *Machine) error {
		if !c.view(m).Answers() {
			return errors.New("connection refused")
		}
		if !c.view(m).Active.admitsClients() {
			return ErrNoAnswer
		}
		if s = c.Session(m); s.fingerprint != fingerprint {
			return errors.New("it shows another certificate")
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("%s can't be reached at %s: %w: %w", target.Name, target.Endpoint, err, connection.ErrNotSent)
	}
	return s, nil
}

// Nodes is a Client as talos.Machines[S], where S is an interface that [*Session] implements.
type Nodes[S any] struct{ Client }

// Dial implements talos.Machines.
func (n Nodes[S]) Dial(ctx context.Context, target talos.Target) (S, error) {
	return n.DialMaintenance(ctx, target, "")
}

// DialMaintenance implements talos.Machines.
func (n Nodes[S]) DialMaintenance(ctx context.Context, target talos.Target, fingerprint string) (none S, err error) {
	s, err := n.Connect(ctx, target, fingerprint)
	if err != nil {
		return none, err
	}
	return any(s).(S), nil
}

// Close implements gate.Nodes.
func (c Client) Close() error { return nil }

// Member implements gate.Nodes.
func (c Client) Member(target talos.Target) backup.Node { return member{c, target} }

// member is the source of a backup.
type member struct {
	client Client
	target talos.Target
}

func (m member) Name() string { return m.target.Name }

func (m member) EtcdStatus(ctx context.Context) (backup.EtcdStatus, error) {
	s, err := m.client.Connect(ctx, m.target, "")
	if err != nil {
		return backup.EtcdStatus{}, err
	}
	o, err := s.EtcdStatus(ctx)
	return backup.EtcdStatus{MemberID: o.MemberID, Leader: o.Leader, Learner: o.Learner, Errors: o.Errors}, err
}

func (m member) EtcdDatabase(ctx context.Context) (io.ReadCloser, error) {
	s, err := m.client.Connect(ctx, m.target, "")
	if err != nil {
		return nil, err
	}
	return s.EtcdDatabase(ctx)
}

func (m member) EtcdSnapshot(ctx context.Context) (io.ReadCloser, error) {
	s, err := m.client.Connect(ctx, m.target, "")
	if err != nil {
		return nil, err
	}
	return s.EtcdSnapshot(ctx)
}
