package operator

import (
	"context"
	"errors"

	"ichor.maesh.dev/cmd/ichor/internal/operate/submit"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/reconcile/runop"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Foreground does an agent's part for a cluster that has none.
type Foreground interface {
	// Route chooses where a request goes, given the configured destination.
	Route(ctx context.Context, request runop.Request, destination submit.Destination) (submit.Route, error)
	// Observe updates a stored state from the machines.
	Observe(ctx context.Context, stored *clusterstate.State) (*clusterstate.State, *clusterstate.Details, error)
	// Check returns why an operation could not be run by itself, or nil.
	Check(ctx context.Context, p *submit.Proposal) error
	// Run runs a delivered operation to its end, and nothing else that disrupts a machine.
	Run(ctx context.Context, p *submit.Proposal, receipt submit.Receipt) error
}

func (s *Server) route(ctx context.Context, request runop.Request, destination submit.Destination) (submit.Route, error) {
	if s.config.Foreground == nil {
		return submit.Route{Destination: destination}, nil
	}
	return s.config.Foreground.Route(ctx, request, destination)
}

// runsItself reports whether this process runs an operation. A run in progress takes a pause or a
// cancel from the inbox.
func (s *Server) runsItself(route submit.Route, kind schema.OperationKind) bool {
	stops := kind == schema.OperationPause || kind == schema.OperationCancel
	return route.NoAgent && s.config.Branch == "" && !(route.Running && stops)
}

// start runs an operation in the background. If it does not start, its page says why.
func (s *Server) start(p *submit.Proposal, receipt submit.Receipt) {
	digest := operation.Digest(p.Draft.Data)
	s.source.queue.explain(digest, "it is about to run from this computer")
	s.runs.Go(func() {
		s.running.Lock()
		defer s.running.Unlock()
		message := ""
		if err := s.config.Foreground.Run(s.life, p, receipt); err != nil {
			message = s.config.Scrubber.Text(withHint(err))
		}
		s.source.expire(p.Draft.Target.Cluster.Name())
		s.source.queue.explain(digest, message)
	})
}

func withHint(err error) string {
	if failed, ok := errors.AsType[*failure.Error](err); ok && failed.Hint != "" {
		return err.Error() + "; " + failed.Hint
	}
	return err.Error()
}
