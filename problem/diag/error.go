package diag

import (
	"errors"
	"strings"

	"ichor.maesh.dev/problem/remedy"
)

// remedied is an error with remedies. Its text has them too, for callers that only print it.
type remedied struct {
	err     error
	message Message
}

func (e *remedied) Error() string     { return e.message.text(remedy.Renderer{}) }
func (e *remedied) Unwrap() error     { return e.err }
func (e *remedied) Diagnose() Message { return e.message }

// Wrap adds remedies to an error.
func Wrap(err error, remedies ...remedy.Remedy) error {
	return &remedied{err: err, message: Of(err).With(remedies...)}
}

// diagnosed is an error whose text is that of a message.
type diagnosed interface {
	error
	Diagnose() Message
}

// Of returns an error as a message. The cause keeps the context that other errors have added.
func Of(err error) Message {
	inner, found := errors.AsType[diagnosed](err)
	if !found {
		return New(err.Error())
	}
	m := inner.Diagnose()
	return m.WithCause(strings.Replace(err.Error(), inner.Error(), m.cause, 1))
}
