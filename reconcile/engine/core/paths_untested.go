package core

import (
	"slices"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/statefile/clusterstate"
)

// A need that was unmet before a change is no concern of that change. A need whose probe could not
// run is different: the change may break it unnoticed, so the commit's outcome names it.

// ConditionPathUntested names the needs that a machine's last change may have broken unnoticed.
const ConditionPathUntested = "PathUntested"

// UntestedPaths returns, by need, why a change that starts now cannot be tested. It keeps the
// causes of an earlier change that has not ended, unless the need is among the working ones.
func UntestedPaths(in *Input, name string, working []string, earlier map[string]diag.Message) (untested map[string]diag.Message) {
	for _, n := range needs() {
		if n.baseline != beforeChange || n.isWaived(in, name) {
			continue
		}
		cause := diag.New(n.prove(in, name).Doubt)
		if cause == diag.None && !slices.Contains(working, n.name) {
			cause = earlier[n.name]
		}
		untested = withCause(untested, n.name, cause)
	}
	return untested
}

// UntestedByBoot adds the needs that only Ichor's own reboot records, for a staged config that has booted without one.
func UntestedByBoot(memory *clusterstate.MachineState) map[string]diag.Message {
	untested := memory.UntestedPaths
	for _, n := range needs() {
		if n.external && !slices.Contains(memory.Paths.Working, n.name) {
			untested = withCause(untested, n.name, diag.New("the config was not booted by Ichor"))
		}
	}
	return untested
}

func withCause(causes map[string]diag.Message, need string, cause diag.Message) map[string]diag.Message {
	if cause == diag.None {
		return causes
	}
	if causes == nil {
		causes = map[string]diag.Message{}
	}
	causes[need] = cause
	return causes
}

// InDoubt reports whether a machine runs a changed config, and a need could not be tested before that.
func InDoubt(in *Input, name, need string) bool {
	record, active := in.Record(name), in.Seen[name].Config.Active
	return record.UntestedPaths[need] != diag.None && active != "" && active != record.Paths.Config
}

// DescribeUntested names the needs that a machine's change may have broken unnoticed, or returns diag.None.
// One that could not be tested before the change is settled if it works now.
func DescribeUntested(in *Input, s *clusterstate.State, name string) (untested diag.Message) {
	healthy := in.outside != nil && Unhealthy(in, s, name) == ""
	for _, n := range needs() {
		cause := s.Machines[name].UntestedPaths[n.name]
		switch {
		case healthy && MustKeep(in, name, n.name):
			cause = diag.New(n.prove(in, name).Doubt)
		case cause != diag.None && in.outside != nil && n.prove(in, name).Works == fact.Yes:
			cause = diag.None
		}
		if cause != diag.None {
			lead := diag.New("the change was not tested for")
			if untested != diag.None {
				lead = diag.Newf("%s, or", untested)
			}
			untested = diag.Newf("%s the path %s (%s)", lead, n.title, cause)
		}
	}
	return untested
}
