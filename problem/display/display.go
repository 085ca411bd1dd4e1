// Package display turns messages into text, for code that shows them. The engine may not import it,
// so no decision can depend on the words of a message.
package display

import (
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/internal/key"
	"ichor.maesh.dev/problem/remedy"
)

// Cause returns what was observed, without the remedies.
func Cause(m diag.Message) string { return m.Read(key.Key{}) }

// TextFor returns the cause and the remedies on one line.
func TextFor(m diag.Message, renderer remedy.Renderer) string { return Cause(m.Flatten(renderer)) }

// Text is TextFor for a reader of whom nothing is known, such as that of a log.
func Text(m diag.Message) string { return TextFor(m, remedy.Renderer{}) }

// Split returns a message for a report that has a field with its whole text. parts is empty unless there are remedies.
func Split(m diag.Message) (text string, parts diag.Message) {
	if !m.HasRemedies() {
		return Cause(m), diag.None
	}
	return Text(m), m
}

// Rewrite applies a filter to all text in a message.
func Rewrite(m diag.Message, filter func(string) string) diag.Message {
	if !m.HasRemedies() {
		return diag.New(filter(Cause(m)))
	}
	return m.WithCause(filter(Cause(m))).Map(func(r remedy.Remedy) remedy.Remedy {
		r.Condition = filter(r.Condition)
		r.Awaits = filter(r.Awaits)
		for n := range r.Steps {
			step := &r.Steps[n]
			step.Text = filter(step.Text)
			for k, word := range step.Command {
				step.Command[k] = filter(word)
			}
		}
		return r
	})
}
