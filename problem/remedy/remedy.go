// Package remedy describes what a person can do about a problem, as data.
//
// Code that finds a problem builds a [Remedy] without knowing who will read it. A [Renderer] completes
// it for one cluster, with or without an agent, and is the only code that turns a command into text.
package remedy

import (
	"fmt"
	"slices"
	"strings"
)

// Kind is how a step is carried out.
type Kind string

// The kinds of step.
const (
	KindCommand Kind = "command" // run a program
	KindEdit    Kind = "edit"    // change the fleet's files
	KindAction  Kind = "action"  // act on a machine, a network or another system
)

// Step is one thing to do.
type Step struct {
	Kind Kind `json:"kind"`
	// Text is an instruction. A command that explains itself has none.
	Text string `json:"text,omitempty"`
	// Command is a program and its arguments, which are not quoted.
	Command []string `json:"command,omitempty"`
}

// Remedy is one way to end a problem. The remedies of a problem are alternatives.
type Remedy struct {
	// Condition says when to choose this remedy, such as "if it is permanently down". It may be empty.
	Condition string `json:"when,omitempty"`
	// Awaits is what must hold before the steps can succeed, or "".
	Awaits string `json:"awaits,omitempty"`
	Steps  []Step `json:"steps"`
}

// template is the text of a command. Other packages can only pass a constant, so that no observed
// text becomes part of one.
type template string

// Run returns a remedy that runs a command. The template is split into words first, and each word
// %s is then replaced by one value. A value therefore never adds an argument.
func Run(command template, values ...string) Remedy {
	return Remedy{Steps: []Step{{Kind: KindCommand, Command: expand(command, values)}}}
}

// Edit returns a remedy that changes the fleet's files.
func Edit(format string, args ...any) Remedy {
	return Remedy{Steps: []Step{{Kind: KindEdit, Text: fmt.Sprintf(format, args...)}}}
}

// Do returns a remedy that is neither a command nor an edit.
func Do(format string, args ...any) Remedy {
	return Remedy{Steps: []Step{{Kind: KindAction, Text: fmt.Sprintf(format, args...)}}}
}

func expand(command template, values []string) []string {
	words := strings.Fields(string(command))
	for n, word := range words {
		if word == "%s" {
			words[n] = argument(values[0])
			values = values[1:]
		}
	}
	return words
}

// When sets the condition under which to choose the remedy.
func (r Remedy) When(format string, args ...any) Remedy {
	r.Condition = fmt.Sprintf(format, args...)
	return r
}

// As says what the last command does.
func (r Remedy) As(format string, args ...any) Remedy {
	r.Steps = slices.Clone(r.Steps)
	r.Steps[len(r.Steps)-1].Text = fmt.Sprintf(format, args...)
	return r
}

// Flag adds words to the last command, by the rules of [Run].
func (r Remedy) Flag(words template, values ...string) Remedy {
	return r.Args(expand(words, values)...)
}

// Args adds arguments that the user has typed to the last command. They may be flags.
func (r Remedy) Args(typed ...string) Remedy {
	r.Steps = slices.Clone(r.Steps)
	last := &r.Steps[len(r.Steps)-1]
	last.Command = slices.Concat(last.Command, typed)
	return r
}

// Then adds the steps of another remedy.
func (r Remedy) Then(next Remedy) Remedy {
	r.Steps = slices.Concat(r.Steps, next.Steps)
	return r
}

// Runs reports whether the step's command starts with the given words.
func (s Step) Runs(words ...string) bool {
	return len(s.Command) >= len(words) && slices.Equal(s.Command[:len(words)], words)
}

// Runs reports whether any of the commands starts with the given words.
func (r Remedy) Runs(words ...string) bool {
	return slices.ContainsFunc(r.Steps, func(s Step) bool { return s.Runs(words...) })
}

// Same reports whether two remedies do the same, however they describe their commands.
func Same(a, b Remedy) bool {
	return slices.EqualFunc(a.Steps, b.Steps, func(a, b Step) bool {
		if a.Kind == KindCommand {
			return slices.Equal(a.Command, b.Command)
		}
		return a.Text == b.Text
	})
}

// Merge returns the remedies of all lists in order, without repetitions.
func Merge(lists ...[]Remedy) (merged []Remedy) {
	for _, r := range slices.Concat(lists...) {
		if !slices.ContainsFunc(merged, func(earlier Remedy) bool { return Same(earlier, r) }) {
			merged = append(merged, r)
		}
	}
	return merged
}
