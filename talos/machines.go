package talos

import (
	"context"

	"ichor.maesh.dev/talos/secretbundle"
)

// Machines provides access to the machines of one cluster. S is the subset of [Session] that the
// caller needs, so each caller's interface lists the calls that it may send.
type Machines[S any] interface {
	// Observe reads a machine's state until ctx is done. Unreadable parts are left unknown.
	Observe(ctx context.Context, target Target) Observation
	// Dial connects to a configured machine as an administrator. DialMaintenance connects to a
	// machine in maintenance mode with the given certificate fingerprint.
	Dial(ctx context.Context, target Target) (S, error)
	DialMaintenance(ctx context.Context, target Target, fingerprint string) (S, error)
}

// MachinesOf adapts client to [Machines], converting each session with as.
func MachinesOf[S any](client *Client, as func(*Session) S) Machines[S] {
	return machines[S]{client, as}
}

type machines[S any] struct {
	client *Client
	as     func(*Session) S
}

func (m machines[S]) Observe(ctx context.Context, target Target) Observation {
	return m.client.Observe(ctx, target)
}

// Dial uses the role os:admin: before a call that changes something the boot ID is read, which Talos shows to no lesser role.
func (m machines[S]) Dial(ctx context.Context, target Target) (S, error) {
	return m.opened(m.client.Dial(ctx, target, secretbundle.RoleAdmin))
}

func (m machines[S]) DialMaintenance(ctx context.Context, target Target, fingerprint string) (S, error) {
	return m.opened(m.client.DialMaintenance(ctx, target, fingerprint))
}

// opened gives a session that came to be; none is no session at all, and not one that is nil.
func (m machines[S]) opened(session *Session, err error) (none S, _ error) {
	if err != nil {
		return none, err
	}
	return m.as(session), nil
}
