package storetest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"ichor.maesh.dev/statefile/objectstore"
)

// Op identifies a Store method.
type Op string

// Store methods.
const (
	Get    Op = "get"
	Put    Op = "put"
	Delete Op = "delete"
	List   Op = "list"
)

// Call is a call that is about to be made.
type Call struct {
	// N is the sequence number of the call on this Faulty, starting at 1.
	N   int
	Op  Op
	Key string
}

// Fault is a failure to inject into a call.
type Fault int

// Injectable faults. A fault that does not apply to a call acts as None. A lost Delete returns
// ErrUnavailable, because its callers need not distinguish a lost response.
const (
	// None injects no fault.
	None Fault = iota
	// LostRequest drops a write and returns ErrUnacknowledged.
	LostRequest
	// LostReply applies a write and returns ErrUnacknowledged.
	LostReply
	// LateRequest returns ErrUnacknowledged and applies the write after the next call. An immediate
	// read misses the write, but a retry after that read encounters it.
	LateRequest
	// ConflictAfterEffect applies a write and returns ErrConflict, as if the request had been
	// delivered twice.
	ConflictAfterEffect
	// Unavailable simulates status 503. A read fails; a write is not applied and returns
	// ErrUnacknowledged.
	Unavailable
	// ShortRead truncates a read, or ends a listing after one object, with ErrUnavailable.
	ShortRead
	// StaleList omits the last written object from a listing, even if its write was unacknowledged.
	StaleList
	// CrashBefore simulates a crash before the call. It and all later calls return ErrCrashed.
	CrashBefore
	// CrashAfter simulates a crash after the call takes effect. It and all later calls return
	// ErrCrashed.
	CrashAfter
)

// ErrCrashed is returned by every call after a crash.
var ErrCrashed = errors.New("simulated crash")

// Faulty is a store that injects faults.
type Faulty struct {
	objectstore.Store
	decide func(Call) Fault

	mu      sync.Mutex
	n       int
	crashed bool
	lastPut string
	late    []lateWrite
}

// lateWrite is a write on its way, which comes before the call with the number before.
type lateWrite struct {
	before int
	write  func()
}

// NewFaulty wraps inner. If decide is not nil, it selects the fault for each call.
func NewFaulty(inner objectstore.Store, decide func(Call) Fault) *Faulty {
	if decide == nil {
		decide = func(Call) Fault { return None }
	}
	return &Faulty{Store: inner, decide: decide}
}

// CrashAt returns a Faulty that crashes at the nth call, before or after it takes effect.
func CrashAt(inner objectstore.Store, n int, after bool) *Faulty {
	return NewFaulty(inner, func(call Call) Fault {
		switch {
		case call.N != n:
			return None
		case after:
			return CrashAfter
		}
		return CrashBefore
	})
}

// Crashed reports whether a crash was injected.
func (f *Faulty) Crashed() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.crashed
}

// Calls returns the number of calls made.
func (f *Faulty) Calls() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.n
}

// begin counts a call and finds its fault.
func (f *Faulty) begin(op Op, key string) (n int, fault Fault, err error) {
	f.mu.Lock()
	f.n++
	call := Call{N: f.n, Op: op, Key: key}
	crashed := f.crashed
	f.mu.Unlock()
	if crashed {
		return call.N, None, ErrCrashed
	}
	f.arrive(call.N)
	fault = f.decide(call)
	if fault == CrashBefore {
		f.crash()
		return call.N, None, ErrCrashed
	}
	return call.N, fault, nil
}

// arrive lets the writes come that are to be there before the nth call.
func (f *Faulty) arrive(n int) {
	f.mu.Lock()
	var due []lateWrite
	f.late = slices.DeleteFunc(f.late, func(one lateWrite) bool {
		if one.before > n {
			return false
		}
		due = append(due, one)
		return true
	})
	f.mu.Unlock()
	for _, one := range due {
		one.write()
	}
}

// put writes, and remembers what a stale listing doesn't show.
func (f *Faulty) put(ctx context.Context, key string, data []byte, cond objectstore.If) (string, error) {
	etag, err := f.Store.Put(ctx, key, data, cond)
	if err == nil {
		f.mu.Lock()
		f.lastPut = key
		f.mu.Unlock()
	}
	return etag, err
}

func (f *Faulty) crash() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.crashed = true
}

// Get implements objectstore.Store.
func (f *Faulty) Get(ctx context.Context, key, known string) (*objectstore.Object, error) {
	_, fault, err := f.begin(Get, key)
	if err != nil {
		return nil, err
	}
	switch fault {
	case Unavailable:
		return nil, fmt.Errorf("reading %s: %w: HTTP 503", key, objectstore.ErrUnavailable)
	case ShortRead:
		return nil, fmt.Errorf("reading %s: %w: short read", key, objectstore.ErrUnavailable)
	case CrashAfter:
		f.crash()
		return nil, ErrCrashed
	}
	return f.Store.Get(ctx, key, known)
}

// Put implements objectstore.Store.
func (f *Faulty) Put(ctx context.Context, key string, data []byte, cond objectstore.If) (string, error) {
	n, fault, err := f.begin(Put, key)
	if err != nil {
		return "", err
	}
	lost := fmt.Errorf("writing %s: %w", key, objectstore.ErrUnacknowledged)
	switch fault {
	case LostRequest, Unavailable:
		return "", lost
	case LateRequest:
		f.mu.Lock()
		data := slices.Clone(data)
		f.late = append(f.late, lateWrite{before: n + 2, write: func() { _, _ = f.put(context.WithoutCancel(ctx), key, data, cond) }})
		f.mu.Unlock()
		return "", lost
	case LostReply:
		_, _ = f.put(ctx, key, data, cond)
		return "", lost
	case ConflictAfterEffect:
		_, _ = f.put(ctx, key, data, cond)
		return "", fmt.Errorf("writing %s: %w", key, objectstore.ErrConflict)
	case CrashAfter:
		_, _ = f.put(ctx, key, data, cond)
		f.crash()
		return "", ErrCrashed
	}
	return f.put(ctx, key, data, cond)
}

// Delete implements objectstore.Store.
func (f *Faulty) Delete(ctx context.Context, key string) error {
	_, fault, err := f.begin(Delete, key)
	if err != nil {
		return err
	}
	switch fault {
	case LostRequest, Unavailable:
		return fmt.Errorf("deleting %s: %w", key, objectstore.ErrUnavailable)
	case LostReply:
		_ = f.Store.Delete(ctx, key)
		return fmt.Errorf("deleting %s: %w", key, objectstore.ErrUnavailable)
	case CrashAfter:
		_ = f.Store.Delete(ctx, key)
		f.crash()
		return ErrCrashed
	}
	return f.Store.Delete(ctx, key)
}

// List implements objectstore.Store.
func (f *Faulty) List(ctx context.Context, prefix, after string, fn func(objectstore.ObjectInfo) error) error {
	_, fault, err := f.begin(List, prefix)
	if err != nil {
		return err
	}
	brokeOff := fmt.Errorf("listing %s: %w: connection lost", prefix, objectstore.ErrUnavailable)
	switch fault {
	case Unavailable:
		return fmt.Errorf("listing %s: %w: HTTP 503", prefix, objectstore.ErrUnavailable)
	case ShortRead:
		shown := false
		err := f.Store.List(ctx, prefix, after, func(info objectstore.ObjectInfo) error {
			if shown {
				return brokeOff
			}
			shown = true
			return fn(info)
		})
		if err == nil {
			return brokeOff
		}
		return err
	case CrashAfter:
		f.crash()
		return ErrCrashed
	case StaleList:
		f.mu.Lock()
		hidden := f.lastPut
		f.mu.Unlock()
		return f.Store.List(ctx, prefix, after, func(info objectstore.ObjectInfo) error {
			if info.Key == hidden {
				return nil
			}
			return fn(info)
		})
	}
	return f.Store.List(ctx, prefix, after, fn)
}
