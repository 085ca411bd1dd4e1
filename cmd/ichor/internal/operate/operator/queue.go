package operator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"ichor.maesh.dev/cmd/ichor/internal/operate/submit"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/reconcile/report/status"
)

// serverTTL is how long the operations on the Git server are reused. A running agent finds a
// colleague's operation about as soon.
const serverTTL = time.Minute

// queue finds the operations that no agent has seen, including those that only the Git server has.
type queue struct {
	submit.Queue
	config Config
	server cached[[]status.QueuedOperation]

	mu sync.Mutex
	// messages say, by digest, what became of the operations that this process was to run.
	messages map[string]string
}

func newQueue(config Config) *queue {
	q := &queue{config: config, messages: map[string]string{}}
	q.Store = config.Store
	q.Checkout = config.Head.Checkout
	if !config.Workspace.Offline && !config.Head.Watched {
		q.OnServer = q.onServer
	}
	return q
}

func (q *queue) onServer(ctx context.Context) ([]status.QueuedOperation, error) {
	ctx, cancel := context.WithTimeout(ctx, gitTimeout)
	defer cancel()
	signed, _, err := q.server.get(ctx, q.config.Clock, serverTTL, q.readServer)
	if err != nil {
		return signed, fmt.Errorf("cannot read the Git server: %w", err)
	}
	return signed, nil
}

func (q *queue) readServer(ctx context.Context) ([]status.QueuedOperation, error) {
	workspace, err := submit.OpenWorkspace(ctx, q.config.Workspace)
	if errors.Is(err, gitsource.ErrNoCheckout) { // A read-only site needs no repository.
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer workspace.Close()
	if workspace.Unreached != nil {
		return nil, workspace.Unreached
	}
	if workspace.Server() == "" { // The checkout has no remote, and the queue reads it anyway.
		return nil, nil
	}
	return workspace.Signed(ctx, q.config.Branch)
}

// explain replaces the message of an operation for as long as the state does not have it.
func (q *queue) explain(digest, message string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.messages[digest] = message
}

// annotate returns the status with the messages of explain.
func (q *queue) annotate(c status.ClusterStatus) status.ClusterStatus {
	q.mu.Lock()
	defer q.mu.Unlock()
	c.Operations = slices.Clone(c.Operations)
	for n, op := range c.Operations {
		if message := q.messages[op.Digest]; message != "" && op.FirstSeen == "" {
			c.Operations[n].Message = message
		}
	}
	return c
}
