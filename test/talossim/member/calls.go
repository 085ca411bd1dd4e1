package member

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

var errStopped = status.Error(codes.Unavailable, "etcd has stopped")

// Calls tracks the calls to an embedded etcd. A call that reads after etcd has closed its database
// panics, which would end the whole process and not only this member.
type Calls struct {
	mu     sync.Mutex
	closed bool
	open   sync.WaitGroup
}

// Options returns the interceptors that etcd must be started with.
func (c *Calls) Options() []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.ChainUnaryInterceptor(func(ctx context.Context, request any, _ *grpc.UnaryServerInfo, serve grpc.UnaryHandler) (response any, err error) {
			err = c.serve(func() (err error) {
				response, err = serve(ctx, request)
				return err
			})
			return response, err
		}),
		grpc.ChainStreamInterceptor(func(server any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, serve grpc.StreamHandler) error {
			return c.serve(func() error { return serve(server, stream) })
		}),
	}
}

func (c *Calls) serve(call func() error) (err error) {
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		return errStopped
	}
	c.open.Add(1)
	c.mu.Unlock()
	defer c.open.Done()
	// A member that was removed closes its database without waiting for Close.
	defer func() {
		if r := recover(); r != nil {
			err = status.Errorf(codes.Unavailable, "etcd has stopped: %v", r)
		}
	}()
	return call()
}

// Close refuses new calls and waits up to limit for the open ones. Streams end only when their
// connections are closed, so close those first.
func (c *Calls) Close(limit time.Duration) {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	bounded(limit, c.open.Wait)
}
