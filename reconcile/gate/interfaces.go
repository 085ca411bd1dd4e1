package gate

import (
	"context"
	"time"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

// Session is a connection to one machine. *talos.Session implements it.
type Session interface {
	recovery.Connection
	ConfigDigests(ctx context.Context) (active, persistent string, err error)
	EtcdStatus(ctx context.Context) (talos.EtcdObservation, error)

	// Only the gate may make mutating calls.
	Bootstrap(ctx context.Context) error
	Shutdown(ctx context.Context, force bool) error
	Defragment(ctx context.Context) error
	ForfeitLeadership(ctx context.Context) error
}

// Nodes reaches the machines of one cluster.
type Nodes interface {
	talos.Machines[Session]
	// Member returns a configured control plane as a snapshot source. It sends no request.
	Member(target talos.Target) backup.Node
	// Recovery returns the same machines for use by a restore.
	Recovery() recovery.Nodes
	Close() error
}

// Kubernetes is a cluster's Kubernetes API. *kube.Client implements it.
type Kubernetes interface {
	// Only the gate and restores may make mutating calls.
	recovery.Kubernetes
	// Revision returns the current etcd revision as seen by the API server.
	Revision(ctx context.Context) (int64, error)

	// Only the gate may call DeleteNode.
	DeleteNode(ctx context.Context, name, uid string) error
}

// StateStore stores one cluster's state. *statefile.Cluster implements it.
type StateStore interface {
	Load(ctx context.Context) (*clusterstate.State, error)
	// Known returns a copy of the state last read or written, or nil, and its generation.
	Known() (*clusterstate.State, uint64)
	Create(ctx context.Context, state *clusterstate.State, events ...statefile.Event) error
	TakeOver(ctx context.Context) (*clusterstate.State, error)
	Swap(ctx context.Context, change func(*clusterstate.State) error, events ...statefile.Event) error
	Traces(ctx context.Context) ([]string, error)
	// Begin creates an operation's audit/once object. It fails if one exists with another nonce.
	Begin(ctx context.Context, name, digest, nonce string) error
}

// Lease reports this agent's lease age, the greatest by any clock, and whether the lease is held.
type Lease interface {
	Age() (age time.Duration, ok bool)
}
