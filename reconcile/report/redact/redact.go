// Package redact removes secrets from the messages in a state.
package redact

import (
	"slices"

	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Messages removes secrets from the state's free text. Identifiers that later decisions
// compare, such as hostnames and volume IDs, stay unchanged; reconcile/state_fields_test.go lists them.
func Messages(s *clusterstate.State, scrubber *scrub.Scrubber) {
	redactText := func(fields ...*string) {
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
	redactDrain := func(e *clusterstate.Evacuation) {
		if e != nil {
			redactText(&e.Undrained, &e.Skipped)
		}
	}
	redactText(&s.Ready.Message, &s.Revision.Problem)
	redactParts(&s.Ready.Diagnosis)
	if s.Freeze != nil {
		redactText(&s.Freeze.Reason)
	}
	if b := s.Bootstrap; b != nil {
		redactText(&b.Wait.Refusal, &b.Wait.Failure)
	}
	if r := s.Revision.Refused; r != nil {
		r.Findings = slices.Clone(r.Findings) // Other workers may share the list.
		for n := range r.Findings {
			redactText(&r.Findings[n])
		}
		redactParts(&r.Diagnosis)
	}
	for _, m := range s.Machines {
		redactText(&m.Ready.Message)
		redactParts(&m.Ready.Diagnosis)
		if m.FailedDrain != nil {
			redactText(&m.FailedDrain.Cause)
			redactParts(&m.FailedDrain.Diagnosis)
		}
		for n := range m.Conditions {
			redactText(&m.Conditions[n].Message)
			redactParts(&m.Conditions[n].Diagnosis)
		}
	}
	if s.Lock != nil {
		redactText(&s.Lock.Reason)
	}
	for _, f := range s.Flights {
		if f.Intent != nil {
			redactText(&f.Intent.Message)
		}
		if f.Rollout != nil {
			redactText(&f.Rollout.Stopped, &f.Rollout.Cause)
			redactParts(&f.Rollout.Diagnosis)
			redactDrain(f.Rollout.Evacuation)
		}
		if f.Rollback != nil {
			redactText(&f.Rollback.Cause)
		}
		if f.Node != nil {
			redactText(&f.Node.Stopped)
			redactParts(&f.Node.Diagnosis)
			redactDrain(f.Node.Evacuation)
		}
		if f.Component != nil {
			redactText(&f.Component.Stopped)
			redactParts(&f.Component.Diagnosis)
		}
	}
	if t := s.Trial; t != nil {
		for n := range t.Findings {
			redactText(&t.Findings[n].Message)
		}
		if t.Unread != nil {
			redactText(&t.Unread.Problem)
		}
		if t.Stranding != nil {
			redactText(&t.Stranding.Message)
		}
	}
	if s.Manifests != nil {
		redactText(&s.Manifests.Unsynced)
	}
	if s.Rotation != nil {
		redactText(&s.Rotation.OlderPods, &s.Rotation.Failure)
	}
	for _, w := range s.GateWaits {
		for n := range w.Gates {
			redactText(&w.Gates[n].Message)
		}
	}
	for n := range s.Cordons {
		redactDrain(&s.Cordons[n].Evacuation)
	}
	for _, op := range s.Operations {
		redactText(&op.Message, &op.FailureReason, &op.Answer)
		redactParts(&op.Diagnosis, &op.FailureDiagnosis)
		redactDrain(op.Evacuation)
		if op.Shutdown != nil {
			redactText(&op.Shutdown.Note)
		}
	}
	for _, b := range s.Backups {
		redactText(&b.Ready.Message, &b.LastError, &b.PruneProblem, &b.DrillProblem)
		redactParts(&b.Ready.Diagnosis)
		if b.Attempt != nil {
			redactText(&b.Attempt.Problem)
		}
		if b.Request != nil {
			redactText(&b.Request.Outcome)
			redactText(&b.Request.Unread)
		}
		if b.Drill != nil {
			redactText(&b.Drill.Problem)
		}
	}
}
