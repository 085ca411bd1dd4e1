package ui

import (
	"cmp"
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// restoreSteps are the stored steps of a restore, in order. It may observe or wait between them.
var restoreSteps = []string{"preparing", "leaving", "configuring", "recovering", "joining", "reconciling", "snapshot"}

// activeRestore returns the restore that holds all other work, or nil. A paused one does so once it
// has written its marker, and then has a manual recovery command.
func activeRestore(c *status.ClusterStatus) *status.OperationStatus {
	return xslices.Find(c.Operations, func(op status.OperationStatus) bool {
		return op.Kind == string(schema.OperationEtcdRestore) && (op.Phase == string(clusterstate.OperationRunning) || paused(op) && op.WayOut != "")
	})
}

func restoreProgress(c *status.ClusterStatus, op *status.OperationStatus) progress {
	p := progress{
		Title: "Restore", URL: OperationURL(c.Name, op.Name, op.Digest), Detail: stepName(cmp.Or(op.Step, restoreSteps[0])),
		Total: len(restoreSteps), Unit: "steps",
	}
	for _, step := range op.Steps {
		p.Done = max(p.Done, slices.Index(restoreSteps, step.Name))
	}
	if paused(*op) {
		p.Stopped = op.FailureReason
	}
	return p
}

// duringRestore does not report machines as faulty because a running restore has stopped etcd.
func duringRestore(c status.ClusterStatus) status.ClusterStatus {
	if c.Reason != "Restoring" {
		return c
	}
	c.Machines = slices.Clone(c.Machines)
	for n := range c.Machines {
		if m := &c.Machines[n]; downForRestore(*m) {
			m.Reason, m.Message = "Restoring", m.Name+" is not Ready while etcd is restored"
			if m.Conditions = slices.Clone(m.Conditions); len(m.Conditions) > 0 {
				m.Conditions[0].Message = m.Message
			}
		}
	}
	return c
}

// downForRestore reports whether a restore explains a machine's status. It reboots only control planes.
func downForRestore(m status.MachineStatus) bool {
	switch m.Reason {
	case "NotReady", "EtcdUnhealthy":
		return true
	case "Unreachable", "IdentityUnknown":
		return m.Role == string(schema.RoleControlPlane)
	}
	return false
}
