package core

import (
	"slices"
	"time"

	"ichor.maesh.dev/internal/workload"
	"ichor.maesh.dev/statefile"
)

// Workloads is the workload check's part of an Input.
type Workloads struct {
	// Readable is false in forecasts, and for an agent whose Kubernetes client cannot read workloads.
	Readable bool
	// View answers Query, unless Problem says why it does not. Plan.NeedWorkloads extends the query.
	Query   workload.Query
	View    workload.View
	Problem string
}

// The reasons and conditions of the workload check.
const (
	ReasonCheckingWorkloads = "CheckingWorkloads"
	WorkloadsRegressed      = "WorkloadsRegressed"
	WorkloadsUnchecked      = "WorkloadsUnchecked"
)

// WorkloadsOf returns the check of a machine, or nil.
func WorkloadsOf(s *statefile.State, name string) *statefile.WorkloadCheck {
	if n := slices.IndexFunc(s.Workloads, func(c *statefile.WorkloadCheck) bool { return c.Machine == name }); n >= 0 {
		return s.Workloads[n]
	}
	return nil
}

// Affected reports whether a change has made a machine's workloads worse. The next change goes there first.
func Affected(s *statefile.State, name string) bool {
	c := WorkloadsOf(s, name)
	return c != nil && c.Holds && (c.Regressed || c.From != "")
}

// HeldBy returns the check that keeps a machine from being changed, or nil. A machine that has the
// suspect change is never held, because the next one may repair it.
func HeldBy(s *statefile.State, name string) (by *statefile.WorkloadCheck) {
	if Affected(s, name) {
		return nil
	}
	for _, c := range s.Workloads {
		if c.Holds && c.Machine != name && (by == nil || c.Regressed && !by.Regressed) {
			by = c
		}
	}
	return by
}

// WorkloadsMoment names the moments of a machine's check.
func WorkloadsMoment(machine string) string { return "workloads " + machine }

func workloadMoments(s *statefile.State, add func(string, time.Time)) {
	for _, c := range s.Workloads {
		add(WorkloadsMoment(c.Machine), c.Since)
		add(WorkloadsMoment(c.Machine), c.Drained)
	}
}

func cloneWorkloads(checks []*statefile.WorkloadCheck) (clones []*statefile.WorkloadCheck) {
	for _, c := range checks {
		clone := *c
		clone.Before = slices.Clone(c.Before)
		clones = append(clones, &clone)
	}
	return clones
}
