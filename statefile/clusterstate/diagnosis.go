package clusterstate

import "ichor.maesh.dev/problem/diag"

// These methods keep the text of a message and its diagnosis in step.

// Diagnose returns the cause and the remedies in Message.
func (c *Condition) Diagnose() diag.Message { return diag.Load(c.Message, c.Diagnosis) }

// SetMessage sets Message and Diagnosis.
func (c *Condition) SetMessage(m diag.Message) { c.Message, c.Diagnosis = diag.Store(m) }

// Diagnose returns the cause and the remedies in Message.
func (op *OperationState) Diagnose() diag.Message { return diag.Load(op.Message, op.Diagnosis) }

// SetMessage sets Message and Diagnosis.
func (op *OperationState) SetMessage(m diag.Message) { op.Message, op.Diagnosis = diag.Store(m) }

// Failure returns the cause and the remedies in FailureReason.
func (op *OperationState) Failure() diag.Message {
	return diag.Load(op.FailureReason, op.FailureDiagnosis)
}

// SetFailure sets FailureReason and FailureDiagnosis.
func (op *OperationState) SetFailure(m diag.Message) {
	op.FailureReason, op.FailureDiagnosis = diag.Store(m)
}

// Diagnose returns the cause and the remedies in Stopped.
func (r *RolloutState) Diagnose() diag.Message { return diag.Load(r.Stopped, r.Diagnosis) }

// SetStopped sets Stopped and Diagnosis.
func (r *RolloutState) SetStopped(m diag.Message) { r.Stopped, r.Diagnosis = diag.Store(m) }

// Diagnose returns the cause and the remedies in Stopped.
func (n *NodeUpgrade) Diagnose() diag.Message { return diag.Load(n.Stopped, n.Diagnosis) }

// SetStopped sets Stopped and Diagnosis.
func (n *NodeUpgrade) SetStopped(m diag.Message) { n.Stopped, n.Diagnosis = diag.Store(m) }

// Diagnose returns the cause and the remedies in Stopped.
func (c *ComponentUpgrade) Diagnose() diag.Message { return diag.Load(c.Stopped, c.Diagnosis) }

// SetStopped sets Stopped and Diagnosis.
func (c *ComponentUpgrade) SetStopped(m diag.Message) { c.Stopped, c.Diagnosis = diag.Store(m) }
