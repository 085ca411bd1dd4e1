package diag

import (
	"slices"
	"strings"

	"github.com/siderolabs/gen/xslices"

	"ichor.maesh.dev/problem/remedy"
)

// list is an immutable list that == compares by its elements. The zero value is empty.
type list[T comparable] struct {
	// head is nil or a link[T]. Unlike a pointer, an interface is compared by what it holds.
	head any
}

type link[T comparable] struct {
	value T
	rest  list[T]
}

func listOf[T comparable](values []T) (l list[T]) {
	for _, value := range slices.Backward(values) {
		l = list[T]{head: link[T]{value: value, rest: l}}
	}
	return l
}

func (l list[T]) empty() bool { return l.head == nil }

func (l list[T]) values() (values []T) {
	for !l.empty() {
		first, _ := l.head.(link[T])
		values = append(values, first.value)
		l = first.rest
	}
	return slices.Clip(values)
}

// frozenRemedy is a comparable [remedy.Remedy].
type frozenRemedy struct {
	condition string
	awaits    string
	steps     list[frozenStep]
}

type frozenStep struct {
	kind    remedy.Kind
	text    string
	command list[string]
}

func freeze(r remedy.Remedy) frozenRemedy {
	steps := xslices.Map(r.Steps, func(s remedy.Step) frozenStep {
		return frozenStep{kind: s.Kind, text: storable(s.Text), command: listOf(xslices.Map(s.Command, storable))}
	})
	return frozenRemedy{condition: storable(r.Condition), awaits: storable(r.Awaits), steps: listOf(steps)}
}

// storable returns text that JSON leaves unchanged, so that a message equals its stored form.
func storable(text string) string { return strings.ToValidUTF8(text, "\uFFFD") }

func thaw(r frozenRemedy) remedy.Remedy {
	steps := xslices.Map(r.steps.values(), func(s frozenStep) remedy.Step {
		return remedy.Step{Kind: s.kind, Text: s.text, Command: s.command.values()}
	})
	return remedy.Remedy{Condition: r.condition, Awaits: r.awaits, Steps: steps}
}
