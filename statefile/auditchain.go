package statefile

import (
	"fmt"

	"ichor.maesh.dev/statefile/clusterstate"
)

// auditChain checks a log's events as they come, in the order of their numbers. It does no I/O.
type auditChain struct {
	cluster string
	visit   func(Event)
	// pending are the events of the state that the chain has not reached, in order.
	pending []foundEvent

	// last is the number of the last event. hash is that event's hash, if known is set.
	last  uint64
	hash  string
	known bool

	count, waiting int
	// The problems are objects that cannot be trusted, objects that differ from the state, and breaks in the chain.
	unreadable, differences, breaks []string
}

// addObject adds an event that has an object, after the pending events that precede it.
func (c *auditChain) addObject(e foundEvent) {
	c.addPendingBefore(e.sequence)
	if len(c.pending) > 0 && c.pending[0].sequence == e.sequence {
		if e.event != nil && e.hash != c.pending[0].hash {
			c.differences = append(c.differences, auditKey(c.cluster, e.sequence)+" differs from the event recorded in the state")
		}
		c.pending = c.pending[1:]
	}
	c.add(e)
}

// addPendingBefore adds the events below a number that are only in the state.
func (c *auditChain) addPendingBefore(sequence uint64) {
	for len(c.pending) > 0 && c.pending[0].sequence < sequence {
		c.add(c.pending[0])
		c.pending = c.pending[1:]
		c.waiting++
	}
}

func (c *auditChain) add(e foundEvent) {
	if e.sequence > c.last+1 {
		c.missing(c.last+1, e.sequence-1)
		c.known = false
	}
	c.last = e.sequence
	if e.event == nil {
		c.unreadable = append(c.unreadable, e.problem.Error())
		c.known = false
		return
	}
	if c.known && e.event.Previous != c.hash {
		c.broken("%s does not follow the previous event: either that event was changed, or this one belongs to another chain",
			auditKey(c.cluster, e.sequence))
	}
	c.hash = e.hash
	c.known = true
	c.count++
	c.visit(*e.event)
}

// finish compares the last event with the state's head, which may be nil.
func (c *auditChain) finish(head *clusterstate.AuditHead) {
	switch {
	case head == nil:
	case c.last < head.Sequence:
		c.missing(c.last+1, head.Sequence)
	case c.last > head.Sequence:
		c.broken("the audit log of %s ends at event %d, but the state records only %d: the state was rolled back", c.cluster, c.last, head.Sequence)
	case c.known && c.hash != head.Hash:
		c.broken("the last event of %s (%d) does not match the state", c.cluster, c.last)
	}
}

func (c *auditChain) missing(from, to uint64) {
	if from == to {
		c.broken("%s is missing", auditKey(c.cluster, from))
		return
	}
	c.broken("%s to %s are missing (%d events)", auditKey(c.cluster, from), auditKey(c.cluster, to), to-from+1)
}

func (c *auditChain) broken(format string, args ...any) {
	c.breaks = append(c.breaks, fmt.Sprintf(format, args...))
}
