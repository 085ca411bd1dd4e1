package soak

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/test/support/storetest"
)

// agentStore is the way from a process to the bucket: its calls take time, and end with the process.
type agentStore struct {
	objectstore.Store
	p *process
	// at names the bucket: each has calls of its own.
	at string
}

// Location is the same for every agent and every run of one state.
func (s *agentStore) Location() string { return s.p.state.location }

// lane names the sequence that a call draws its latency from. The lease and each cluster have
// their own, because they use the store concurrently.
func (s *agentStore) lane(key string) string {
	directory, _, nested := strings.Cut(key, "/")
	if !nested {
		return s.at
	}
	return s.at + " " + directory
}

// cancelled ignores a deadline, so that the request of a frozen process can still arrive late.
func cancelled(ctx context.Context) bool { return errors.Is(ctx.Err(), context.Canceled) }

// pass lets a call through to the bucket, or says why not.
func (s *agentStore) pass(ctx context.Context, what, key string) error {
	if err := s.p.point(ctx, s.lane(key), "before "+what+" "+key); err != nil {
		return err
	}
	lost := objectstore.ErrUnavailable
	if what == "put" {
		lost = objectstore.ErrUnacknowledged
	}
	if cancelled(ctx) {
		return fmt.Errorf("%s %s: %w: %w", what, key, lost, ctx.Err())
	}
	s.p.w.mu.Lock()
	hangs, timeout := s.p.host.store == "hangs", 30*time.Second
	if s.p.w.bucketSilent && s.at != stateBucket {
		hangs, timeout = true, 10*time.Minute
	}
	s.p.w.mu.Unlock()
	if !hangs {
		return nil
	}
	s.p.w.befell("store hangs")
	select {
	case <-ctx.Done():
		return fmt.Errorf("%s %s: %w: %w", what, key, lost, ctx.Err())
	case <-time.After(timeout):
		return fmt.Errorf("%s %s: %w: no answer", what, key, lost)
	}
}

// Get implements objectstore.Store.
func (s *agentStore) Get(ctx context.Context, key, known string) (*objectstore.Object, error) {
	if err := s.pass(ctx, "get", key); err != nil {
		return nil, err
	}
	return s.Store.Get(ctx, key, known)
}

// Put implements objectstore.Store.
func (s *agentStore) Put(ctx context.Context, key string, data []byte, cond objectstore.If) (string, error) {
	if err := s.pass(ctx, "put", key); err != nil {
		return "", err
	}
	etag, err := s.Store.Put(ctx, key, data, cond)
	if dead := s.p.point(ctx, s.lane(key), "after put "+key); dead != nil {
		return "", dead
	}
	if cancelled(ctx) { // As with the S3 client, the write may have happened.
		return "", fmt.Errorf("put %s: %w: %w", key, objectstore.ErrUnacknowledged, ctx.Err())
	}
	return etag, err
}

// Delete implements objectstore.Store.
func (s *agentStore) Delete(ctx context.Context, key string) error {
	if err := s.pass(ctx, "delete", key); err != nil {
		return err
	}
	return s.Store.Delete(ctx, key)
}

// List implements objectstore.Store.
func (s *agentStore) List(ctx context.Context, prefix, after string, fn func(objectstore.ObjectInfo) error) error {
	if err := s.pass(ctx, "list", prefix); err != nil {
		return err
	}
	return s.Store.List(ctx, prefix, after, fn)
}

// watchedStore is the bucket itself: the monitor sees each write that it takes, and whose it was.
type watchedStore struct {
	*storetest.Memory
	p *process
}

// Put implements objectstore.Store.
func (s *watchedStore) Put(ctx context.Context, key string, data []byte, cond objectstore.If) (string, error) {
	name, isState := strings.CutSuffix(key, "/state.json")
	ctx = context.WithoutCancel(ctx) // what reaches the bucket is done, whoever still waits for the answer
	if !isState {
		return s.Memory.Put(ctx, key, data, cond)
	}
	w := s.p.w
	if w.adapt != nil || w.unjudged {
		return s.Memory.Put(ctx, key, data, cond)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if s.Memory != w.store { // This write was under way when the cluster changed hands.
		return s.Memory.Put(ctx, key, data, cond)
	}
	before := w.stateOf(name)
	etag, err := s.Memory.Put(ctx, key, data, cond)
	if err == nil {
		known := len(w.monitor.intents)
		w.monitor.wrote(s.p, name, before, w.stateOf(name))
		if s.p.stopAtIntent && len(w.monitor.intents) > known {
			s.p.stopAtIntent = false
			s.p.after(1, s.p.terminate)
		}
	}
	return etag, err
}

// Get implements objectstore.Store.
func (s *watchedStore) Get(ctx context.Context, key, known string) (*objectstore.Object, error) {
	return s.Memory.Get(context.WithoutCancel(ctx), key, known)
}

// readInboxInOrder reads one file at a time. Concurrent calls would draw their latencies in an order
// that a seed does not determine.
func readInboxInOrder(ctx context.Context, store objectstore.Store, cluster string) (files []statefile.InboxFile, more bool, err error) {
	inbox, err := statefile.ListInbox(ctx, store, cluster)
	if err != nil {
		return nil, false, err
	}
	oldest := operation.OldestRemembered(time.Now())
	for _, listed := range inbox.Files {
		read, _, err := inbox.Read(ctx, func(file statefile.InboxFile) bool { return file.Key == listed.Key && file.Modified.After(oldest) })
		if err != nil {
			return nil, false, err
		}
		files = append(files, read...)
	}
	return files, false, nil
}
