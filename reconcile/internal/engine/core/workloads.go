package core

import (
	"maps"
	"slices"

	"ichor.maesh.dev/internal/rule/workload"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// Workloads is the workload check's part of an Input.
type Workloads struct {
	// Readable is false in forecasts, and for an agent whose Kubernetes client cannot read workloads.
	Readable bool
	// View answers Query, unless Problem says why it does not. Plan.NeedWorkloads extends the query.
	Query   workload.Query
	View    workload.View
	Problem string
	// Kernel answers Query.Kernel with the content of each setting's file. It lacks those that cannot be read.
	Kernel map[workload.KernelSetting]string
	// Reverted has the commits with a finding whose changes Git has undone. It only selects the advice.
	Reverted []string
	// Origins maps a commit with a finding to the one that made its change, if that is known. Only the advice names it.
	Origins map[string]string
}

// The reasons and conditions of the workload check.
const (
	ReasonCheckingWorkloads = "CheckingWorkloads"
	WorkloadsWorse          = "WorkloadsWorse"
	WorkloadLossAccepted    = "WorkloadLossAccepted"
	WorkloadsRegressed      = "WorkloadsRegressed"
	WorkloadsUnchecked      = "WorkloadsUnchecked"
	FailingPodsVanished     = "FailingPodsVanished"
	FailingPodExcused       = "FailingPodExcused"
	NewPodsUntested         = "NewPodsUntested"
)

// RegistryProbe is the component of a pull that only tests a registry.
const RegistryProbe talos.Component = "probe"

// Affected reports whether workloads are worse on a machine, so that the next change goes there first.
// Until that is reported, only a newer commit does, because pods that flap would reorder every rollout.
func Affected(s *statefile.State, name string) bool {
	if s.Trial == nil {
		return false
	}
	for _, f := range s.Trial.Findings {
		if !SeenOn(f, name) || f.Phase == statefile.FindingOutlasted {
			continue
		}
		if f.Phase.Reported() || f.Commit != s.Revision.Applied {
			return true
		}
	}
	return false
}

// SeenOn reports whether a finding is about something that fails on a machine.
func SeenOn(f statefile.Finding, name string) bool {
	if f.Symptom == statefile.SymptomElsewhere {
		return !f.Unobserved && slices.Contains(f.On, name)
	}
	return f.Machine == name
}

func cloneTrial(t *statefile.Trial) *statefile.Trial {
	if t == nil {
		return nil
	}
	c := *t
	c.Baseline = slices.Clone(t.Baseline)
	c.Absent = slices.Clone(t.Absent)
	c.Present = slices.Clone(t.Present)
	c.Pulled = slices.Clone(t.Pulled)
	c.Probed = slices.Clone(t.Probed)
	c.Unread = clonePointer(t.Unread)
	c.Stranding = clonePointer(t.Stranding)
	if c.Stranding != nil {
		c.Stranding.Machines = slices.Clone(t.Stranding.Machines)
	}
	c.Sent = slices.Clone(t.Sent)
	for n, sent := range t.Sent {
		c.Sent[n].Awaiting = maps.Clone(sent.Awaiting)
		for part, names := range sent.Awaiting {
			c.Sent[n].Awaiting[part] = slices.Clone(names)
		}
	}
	c.Findings = slices.Clone(t.Findings)
	for n, f := range t.Findings {
		c.Findings[n].Pods = slices.Clone(f.Pods)
		c.Findings[n].On = slices.Clone(f.On)
		c.Findings[n].Kernel = maps.Clone(f.Kernel)
		c.Findings[n].Parts = slices.Clone(f.Parts)
	}
	c.Machines = cloneMap(t.Machines, func(m *statefile.TrialMachine) *statefile.TrialMachine {
		clone := *m
		clone.Parts = slices.Clone(m.Parts)
		clone.Before = slices.Clone(m.Before)
		clone.Pulls = slices.Clone(m.Pulls)
		clone.Probe = clonePointer(m.Probe)
		clone.Missed = maps.Clone(m.Missed)
		for kind, commits := range m.Missed {
			clone.Missed[kind] = slices.Clone(commits)
		}
		return &clone
	})
	c.Suspects = cloneMap(t.Suspects, func(s *statefile.Suspect) *statefile.Suspect {
		return &statefile.Suspect{Declared: maps.Clone(s.Declared), Corrections: slices.Clone(s.Corrections)}
	})
	return &c
}

func cloneWorkloads(checks []*statefile.WorkloadCheck) (clones []*statefile.WorkloadCheck) {
	for _, c := range checks {
		clone := *c
		clone.Before = slices.Clone(c.Before)
		clones = append(clones, &clone)
	}
	return clones
}
