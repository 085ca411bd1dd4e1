package crashmatrix

import (
	"cmp"
	"sync"

	"ichor.maesh.dev/test/model"
)

// Process simulates the death of a process. A test marks a point before and after each of the
// process's effects. Once it has died at one, no further effect happens.
type Process struct {
	// Hook, if set, runs first at each point. It may block, which freezes the caller.
	Hook func(point string)

	mu     sync.Mutex
	dies   func(point string) bool
	diedAt string
}

// NewProcess returns a process that dies at the first point for which dies is true. dies may be nil.
func NewProcess(dies func(point string) bool) *Process { return &Process{dies: dies} }

// Point returns model.ErrKilled if the process dies here or has died.
func (p *Process) Point(name string) error {
	if p.Hook != nil {
		p.Hook(name)
	}
	p.mu.Lock()
	if p.diedAt == "" && p.dies != nil && p.dies(name) {
		p.diedAt = name
	}
	p.mu.Unlock()
	return p.Err()
}

// Around runs an effect between the points "before NAME" and "after NAME".
func (p *Process) Around(name string, effect func() error) error {
	if err := p.Point("before " + name); err != nil {
		return err
	}
	err := effect()
	return cmp.Or(p.Point("after "+name), err)
}

// DiedAt returns the point at which the process died, or "".
func (p *Process) DiedAt() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.diedAt
}

// Err returns model.ErrKilled once the process has died.
func (p *Process) Err() error {
	if p.DiedAt() != "" {
		return model.ErrKilled
	}
	return nil
}
