package reconcile

import (
	"context"
	"slices"

	"ichor.maesh.dev/internal/problem/diag"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/statefile"
)

// redactingStore removes secrets from the messages of every state and audit event that the agent
// writes. Decisions can therefore quote observed facts, which are not redacted.
type redactingStore struct {
	StateStore
	scrubber *scrub.Scrubber
}

// Swap implements StateStore.
func (r redactingStore) Swap(ctx context.Context, change func(*statefile.State) error, events ...statefile.Event) error {
	events = slices.Clone(events)
	for n := range events {
		events[n].Message = r.scrubber.String(events[n].Message)
	}
	return r.StateStore.Swap(ctx, func(s *statefile.State) error {
		if err := change(s); err != nil {
			return err
		}
		redactMessages(s, r.scrubber)
		return nil
	}, events...)
}

// redactMessages removes secrets from the state's free text. Identifiers that later decisions
// compare, such as hostnames and volume IDs, stay unchanged; state_fields_test.go lists them.
func redactMessages(s *statefile.State, scrubber *scrub.Scrubber) {
	redact := func(fields ...*string) {
		for _, field := range fields {
			*field = scrubber.String(*field)
		}
	}
	redactParts := func(messages ...*diag.Message) {
		for _, m := range messages {
			if *m != diag.None {
				*m = m.Redact(scrubber.String)
			}
		}
	}
	redactDrain := func(e *statefile.Evacuation) {
		if e != nil {
			redact(&e.Undrained, &e.Skipped)
		}
	}
	redact(&s.Ready.Message, &s.Revision.Problem)
	redactParts(&s.Ready.Diagnosis)
	if s.Freeze != nil {
		redact(&s.Freeze.Reason)
	}
	if b := s.Bootstrap; b != nil {
		redact(&b.Wait.Refusal, &b.Wait.Failure)
	}
	if r := s.Revision.Refused; r != nil {
		r.Findings = slices.Clone(r.Findings) // Other workers may share the list.
		for n := range r.Findings {
			redact(&r.Findings[n])
		}
		redactParts(&r.Diagnosis)
	}
	for _, m := range s.Machines {
		redact(&m.Ready.Message)
		redactParts(&m.Ready.Diagnosis)
		if m.FailedDrain != nil {
			redact(&m.FailedDrain.Cause)
			redactParts(&m.FailedDrain.Diagnosis)
		}
		for n := range m.Conditions {
			redact(&m.Conditions[n].Message)
			redactParts(&m.Conditions[n].Diagnosis)
		}
	}
	if s.Lock != nil {
		redact(&s.Lock.Reason)
	}
	for _, f := range s.AllFlights() {
		if f.Intent != nil {
			redact(&f.Intent.Message)
		}
		if f.Rollout != nil {
			redact(&f.Rollout.Stopped, &f.Rollout.Cause)
			redactParts(&f.Rollout.Diagnosis)
			redactDrain(f.Rollout.Evacuation)
		}
		if f.Rollback != nil {
			redact(&f.Rollback.Cause)
		}
		if f.Node != nil {
			redact(&f.Node.Stopped)
			redactParts(&f.Node.Diagnosis)
			redactDrain(f.Node.Evacuation)
		}
		if f.Component != nil {
			redact(&f.Component.Stopped)
			redactParts(&f.Component.Diagnosis)
		}
	}
	if t := s.Trial; t != nil {
		for n := range t.Findings {
			redact(&t.Findings[n].Message)
		}
		if t.Unread != nil {
			redact(&t.Unread.Problem)
		}
		if t.Stranding != nil {
			redact(&t.Stranding.Message)
		}
	}
	if s.Manifests != nil {
		redact(&s.Manifests.Unsynced)
	}
	if s.Rotation != nil {
		redact(&s.Rotation.OlderPods, &s.Rotation.Failure)
	}
	for _, w := range s.GateWaits {
		for n := range w.Gates {
			redact(&w.Gates[n].Message)
		}
	}
	for n := range s.Cordons {
		redactDrain(&s.Cordons[n].Evacuation)
	}
	for _, op := range s.Operations {
		redact(&op.Message, &op.FailureReason, &op.Answer)
		redactParts(&op.Diagnosis, &op.FailureDiagnosis)
		redactDrain(op.Evacuation)
		if op.Shutdown != nil {
			redact(&op.Shutdown.Note)
		}
	}
	for _, b := range s.Backups {
		redact(&b.Ready.Message, &b.LastError, &b.PruneProblem, &b.DrillProblem)
		redactParts(&b.Ready.Diagnosis)
		if b.Attempt != nil {
			redact(&b.Attempt.Problem)
		}
		if b.Request != nil {
			redact(&b.Request.Outcome)
			redact(&b.Request.Unread)
		}
		if b.Drill != nil {
			redact(&b.Drill.Problem)
		}
	}
}
