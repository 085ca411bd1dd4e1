// Package intent sends a mutating call at most once: it stores the intent, checks that the intent is
// still fresh, sends the call and stores the outcome. The agent's journal is the state, and a
// restore's is the marker.
package intent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

// ErrExpired means that a call was not sent because it became too late, and that the journal says so.
var ErrExpired = errors.New("its intent was withdrawn")

// Call is one mutating call and its journal.
type Call struct {
	// Name identifies the call in errors: "reboot on w-1".
	Name string
	// Write stores the intent, with a [WriteContext]. It returns nil only if the intent is known to be stored.
	Write func() error
	// Started, if set, is when that write began, for a write that several calls share.
	Started *statefile.Instant
	// Check fails if this process may no longer act. A lease can expire during Write.
	Check func() error
	Send  func(context.Context) error
	// Classify maps the result of Send to an outcome. Most calls use [Classify].
	Classify func(error) clusterstate.Outcome
	// Record stores the outcome in the intent.
	Record func(context.Context, Result) error
	// Unsent reports that the call was not sent. The caller must withdraw the intent if it later finds
	// it without an outcome: a failed write can still arrive, and no other process can know.
	Unsent func()

	// MaxAge limits the time from the start of Write to Send.
	MaxAge time.Duration
	// The timeouts of Send, of Record after Send, and of Record for an unsent call.
	SendTimeout, RecordTimeout, WithdrawTimeout time.Duration
	Clocks                                      statefile.Clocks
	Scrubber                                    *scrub.Scrubber
}

// Result is what became of a call.
type Result struct {
	Outcome clusterstate.Outcome
	// Withdrawn is set if the call was not sent. It then counts as refused.
	Withdrawn bool
	// Message is the call's error, or why it was not sent. It has no secrets.
	Message string
}

// Classify returns what the result of a Talos call proves.
func Classify(err error) clusterstate.Outcome { return clusterstate.Outcome(talos.Classify(err)) }

// WriteContext returns the context for storing an intent. It keeps the deadline of ctx, which must
// have one, but not its cancellation: an interrupted write may still arrive, and then nobody would
// know that its call was not sent.
func WriteContext(ctx context.Context) (context.Context, context.CancelFunc) {
	deadline, _ := ctx.Deadline()
	return context.WithDeadline(context.WithoutCancel(ctx), deadline)
}

// Do returns nil if the call was sent and its outcome, whatever it is, was stored. Once the call is
// being sent, cancelling ctx has no effect.
func (c Call) Do(ctx context.Context) error {
	started := *cmp.Or(c.Started, new(c.Clocks.Now()))
	if err := c.Write(); err != nil {
		c.Unsent()
		return fmt.Errorf("%s was not started: writing its intent: %w", c.Name, err)
	}
	if err := c.Check(); err != nil {
		return errors.Join(fmt.Errorf("%s was not sent: %w", c.Name, err), c.withdraw(ctx, err.Error()))
	}
	// The deadline starts before the last check, so it also stops a process that freezes after it.
	sending, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.SendTimeout)
	defer cancel()
	if age := c.Clocks.Now().Since(started); age >= c.MaxAge || ctx.Err() != nil {
		why := fmt.Sprintf("writing its intent took %s", age.Round(time.Millisecond))
		if age < c.MaxAge {
			why = "the process is stopping"
		}
		return fmt.Errorf("%s was not sent: %s; %w", c.Name, why, cmp.Or(c.withdraw(ctx, why), ErrExpired))
	}
	err := c.Send(sending)
	outcome, message := c.Classify(err), ""
	if err != nil {
		message = c.Scrubber.Text(err.Error())
	}
	if err := c.record(ctx, c.RecordTimeout, Result{Outcome: outcome, Message: message}); err != nil {
		return fmt.Errorf("%s was sent (%s), but its outcome could not be written: %w", c.Name, outcome, err)
	}
	return nil
}

func (c Call) withdraw(ctx context.Context, why string) error {
	defer c.Unsent()
	result := Result{Outcome: clusterstate.OutcomeRefused, Withdrawn: true, Message: c.Scrubber.Text(why)}
	if err := c.record(ctx, c.WithdrawTimeout, result); err != nil {
		return fmt.Errorf("withdrawing its intent: %w", err)
	}
	return nil
}

func (c Call) record(ctx context.Context, timeout time.Duration, result Result) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
	defer cancel()
	return c.Record(ctx, result)
}
