package core

import (
	"slices"

	"ichor.maesh.dev/kube/workload"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/render"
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
const RegistryProbe render.Component = "probe"

// Affected reports whether workloads are worse on a machine, so that the next change goes there first.
// Until that is reported, only a newer commit does, because pods that flap would reorder every rollout.
func Affected(s *clusterstate.State, name string) bool {
	if s.Trial == nil {
		return false
	}
	for _, f := range s.Trial.Findings {
		if !SeenOn(f, name) || f.Phase == clusterstate.FindingOutlasted {
			continue
		}
		if f.Phase.Reported() || f.Commit != s.Revision.Applied {
			return true
		}
	}
	return false
}

// SeenOn reports whether a finding is about something that fails on a machine.
func SeenOn(f clusterstate.Finding, name string) bool {
	if f.Symptom == clusterstate.SymptomElsewhere {
		return !f.Unobserved && slices.Contains(f.On, name)
	}
	return f.Machine == name
}
