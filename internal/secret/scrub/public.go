package scrub

import (
	"slices"
	"sync"
)

// publicValues are the values that plain files have. Several scrubbers can share them.
type publicValues struct {
	mu       sync.RWMutex
	bySource map[string][]string
	// uses counts how often the sources list each value.
	uses  map[string]int
	index index
	// deferred has the sources of SetPublicOnDemand.
	deferred map[string]func() *index
}

// longest returns the length of the longest public value that a text starts with, or 0. The caller holds p.mu.
func (p *publicValues) longest(text string) int {
	longest := p.index.longest(text)
	for _, values := range p.deferred {
		longest = max(longest, values().longest(text))
	}
	return longest
}

// SetPublicOnDemand is like [Scrubber.SetPublic] for values that are costly to list. It replaces its own
// earlier call for the source. list is called at most once, when a text first has a private value, and
// must not use the Scrubber.
func (s *Scrubber) SetPublicOnDemand(source string, list func() []string) {
	if s == nil {
		return
	}
	p := s.publicValues()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.deferred == nil {
		p.deferred = map[string]func() *index{}
	}
	p.deferred[source] = sync.OnceValue(func() *index {
		values := &index{}
		for _, value := range list() {
			if len(value) >= MinLength {
				values.add(value)
			}
		}
		return values
	})
}

// SetPublic replaces the public values of a source, such as a cluster's plain files. A private value
// is not hidden where it is, or lies within, a public value of any source. The caller must not
// change values afterwards.
func (s *Scrubber) SetPublic(source string, values []string) {
	if s == nil {
		return
	}
	p := s.publicValues()
	p.mu.Lock()
	defer p.mu.Unlock()
	old := p.bySource[source]
	if slices.Equal(old, values) {
		return
	}
	if p.bySource == nil {
		p.bySource, p.uses = map[string][]string{}, map[string]int{}
	}
	p.bySource[source] = values
	for _, value := range values {
		p.uses[value]++
		if p.uses[value] == 1 && len(value) >= MinLength {
			p.index.add(value)
		}
	}
	for _, value := range old {
		p.uses[value]--
		if p.uses[value] > 0 {
			continue
		}
		delete(p.uses, value)
		if len(value) >= MinLength {
			p.index.remove(value)
		}
	}
}

// ForPrivate returns a scrubber that hides only the given private values, and has the public values of s.
func (s *Scrubber) ForPrivate(values ...string) *Scrubber {
	other := &Scrubber{parent: s}
	other.AddPrivate(values...)
	return other
}

func (s *Scrubber) publicValues() *publicValues {
	if s.parent != nil {
		return s.parent.publicValues()
	}
	return &s.public
}
