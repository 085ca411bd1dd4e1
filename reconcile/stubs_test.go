package reconcile

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/testing/fleettest"
	"ichor.maesh.dev/internal/testing/model"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/statefile"
)

// heldLease is a lease that is always held and never ages, until it is lost.
type heldLease struct {
	mu    sync.Mutex
	lost  bool
	token uint64
}

func (l *heldLease) Age() (time.Duration, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return 0, !l.lost
}

func (l *heldLease) Status() statefile.LeaseStatus {
	l.mu.Lock()
	defer l.mu.Unlock()
	return statefile.LeaseStatus{Held: !l.lost, Token: l.token, Holder: "test"}
}

func (l *heldLease) Run(ctx context.Context, _ func(statefile.LeaseStatus)) error {
	<-ctx.Done()
	return ctx.Err()
}

func (l *heldLease) Release(context.Context) error { return nil }

// syncBuffer collects a log.
type syncBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *syncBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *syncBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

// memorySource is a branch whose polls can fail.
type memorySource struct {
	fleettest.Branch
	problem atomic.Pointer[error]
}

func (s *memorySource) fail(err error) { s.problem.Store(&err) }

func (s *memorySource) Poll(ctx context.Context) (*gitsource.Revision, error) {
	if err := s.problem.Load(); err != nil && *err != nil {
		return nil, *err
	}
	return s.Branch.Poll(ctx)
}

// revisions returns the commits, oldest first.
func (s *memorySource) revisions() []*gitsource.Revision {
	log := s.Log(s.Tip())
	slices.Reverse(log)
	return log
}

// modelNodes implements Nodes on the model.
type modelNodes struct{ model.Nodes[Session] }

func nodesOn(c model.Client) Nodes { return modelNodes{model.Nodes[Session]{Client: c}} }

func (n modelNodes) Recovery() recovery.Nodes { return model.Nodes[recovery.Session]{Client: n.Client} }
