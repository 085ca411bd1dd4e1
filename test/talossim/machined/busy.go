package machined

import (
	"context"
	"time"

	"google.golang.org/grpc"
)

// busyLatency is how much longer a machine takes to answer while a component restarts again and again.
const busyLatency = 500 * time.Millisecond

// busyOptions delay the answers of a machine while one of its static pods crashes or recovers.
func (m *Machine) busyOptions() []grpc.ServerOption {
	delay := func(ctx context.Context) {
		if m.pods.busy() {
			_ = m.pace.Sleep(ctx, busyLatency) // The handler reports a context that has ended.
		}
	}
	return []grpc.ServerOption{
		grpc.ChainUnaryInterceptor(func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
			delay(ctx)
			return handler(ctx, req)
		}),
		grpc.ChainStreamInterceptor(func(srv any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
			delay(stream.Context())
			return handler(srv, stream)
		}),
	}
}

func (s *staticPods) busy() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.m.pace.Clock.Now()
	for _, run := range s.runs {
		if run.spec.crashes || run.recovers && !run.working(now) {
			return true
		}
	}
	return false
}
