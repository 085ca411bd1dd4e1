// Package diag carries a cause and its remedies from the code that finds a problem to the code that shows it.
package diag

import (
	"fmt"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/problem/internal/key"
	"ichor.maesh.dev/problem/remedy"
)

// Message is a cause, which has no advice, and the remedies for it. Like a string, it is immutable
// and comparable, and its zero value means that there is nothing to report.
//
// It has no method that returns its text, so that a decision can quote it and cannot depend on its
// words. Package display turns it into text; format it only with [Newf].
type Message struct {
	// This field makes go vet report a Message that is passed to fmt for %s.
	_     [0]int
	cause string
	// remedies is not a slice, which would make the verdicts and conditions that hold it incomparable.
	remedies list[frozenRemedy]
}

// None is the empty message.
var None Message

// New returns a message without remedies.
func New(cause string) Message { return Message{cause: cause} }

// Newf formats a cause. An argument that is a Message, or an error that wraps one, contributes its
// cause to the text and its remedies to the result.
func Newf(format string, args ...any) Message {
	var remedies []remedy.Remedy
	causes := slices.Clone(args)
	for n, arg := range args {
		if err, is := arg.(error); is {
			arg = Of(err)
		}
		if inner, is := arg.(Message); is {
			causes[n] = inner.cause
			remedies = append(remedies, inner.Remedies()...)
		}
	}
	return New(fmt.Sprintf(format, causes...)).With(remedies...)
}

// Join combines the messages that are not empty.
func Join(messages ...Message) Message {
	var causes []string
	var remedies []remedy.Remedy
	for _, m := range messages {
		if m.cause != "" {
			causes = append(causes, m.cause)
		}
		remedies = append(remedies, m.Remedies()...)
	}
	return New(strings.Join(causes, "; ")).With(remedies...)
}

// Read returns the cause. Package display has the functions that call it.
func (m Message) Read(key.Key) string { return m.cause }

// Remedies returns the alternatives, with the preferred one first.
func (m Message) Remedies() []remedy.Remedy { return xslices.Map(m.remedies.values(), thaw) }

// HasRemedies reports whether the message says what to do.
func (m Message) HasRemedies() bool { return !m.remedies.empty() }

// Bare returns the cause without the remedies.
func (m Message) Bare() Message { return New(m.cause) }

// Flatten returns the message with its remedies as part of the cause, as a renderer words them.
func (m Message) Flatten(renderer remedy.Renderer) Message { return New(m.text(renderer)) }

// Compare orders messages by their causes.
func Compare(a, b Message) int { return strings.Compare(a.cause, b.cause) }

// With adds remedies, except those that the message already has or that have no steps.
func (m Message) With(remedies ...remedy.Remedy) Message {
	all := slices.DeleteFunc(remedy.Merge(m.Remedies(), remedies), func(r remedy.Remedy) bool { return len(r.Steps) == 0 })
	m.remedies = listOf(xslices.Map(all, freeze))
	return m
}

// WithCause replaces the cause.
func (m Message) WithCause(cause string) Message {
	m.cause = cause
	return m
}

// Map replaces each remedy. To drop one, change returns the zero Remedy.
func (m Message) Map(change func(remedy.Remedy) remedy.Remedy) Message {
	remedies := m.Remedies()
	for n, r := range remedies {
		remedies[n] = change(r)
	}
	return New(m.cause).With(remedies...)
}

// text returns the cause and the remedies on one line.
func (m Message) text(renderer remedy.Renderer) string {
	if m.remedies.empty() {
		return m.cause
	}
	return m.cause + "; " + renderer.Text(m.Remedies()...)
}
