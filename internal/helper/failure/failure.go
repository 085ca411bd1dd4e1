// Package failure defines the errors that workflows return to a user interface.
package failure

// Error is an error with advice for the user.
type Error struct {
	Err error
	// Hint suggests a fix. It may be empty.
	Hint string
	// Refused distinguishes a rejected request from one that could not be processed.
	Refused bool
}

func (e *Error) Error() string { return e.Err.Error() }
func (e *Error) Unwrap() error { return e.Err }

// New returns an error for a request that could not be processed.
func New(err error, hint string) error { return &Error{Err: err, Hint: hint} }

// Refuse returns an error for a request that was processed and rejected.
func Refuse(err error, hint string) error { return &Error{Err: err, Hint: hint, Refused: true} }
