package core

import (
	"cmp"
	"slices"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/health"
	"ichor.maesh.dev/talos/machineconfig/transition"
)

// A config change records the needs that are met before it. Once another config is active, the
// machine is unhealthy without them, however that config got there.

const pathPrefix = "path/"

// WorkingPaths updates the needs that a machine's change must keep with what is observed now.
func WorkingPaths(in *Input, s *clusterstate.State, a Action, earlier []string) (working []string) {
	name := a.Machine
	// An unhealthy machine may still suffer from an earlier change, or from its rollback.
	healthy := Unhealthy(in, s, name) == ""
	for _, n := range needs() {
		if n.baseline != beforeChange || n.external && a.Kind == ActStage {
			continue
		}
		works := n.prove(in, name).Works
		met := works == fact.Yes && !n.isWaived(in, name)
		lostOtherwise := healthy && works == fact.No
		stillOwed := slices.Contains(earlier, n.name) && !lostOtherwise
		if met || stillOwed {
			working = append(working, n.name)
		}
	}
	return working
}

// MissingPath names a path that worked before a machine's change and fails now, or is "".
func MissingPath(in *Input, name string) string {
	working := in.Record(name).Paths.Working
	for _, n := range needs() {
		if in.outside != nil && slices.Contains(working, n.name) && n.prove(in, name).Works == fact.No {
			return "its path " + n.title + " has not returned"
		}
	}
	return ""
}

// RecordsPaths reports whether an action sends a config, or boots a staged one.
func RecordsPaths(in *Input, a Action) bool {
	if a.Kind == ActReboot || a.Kind == ActLegacyUpgrade {
		config := in.Seen[a.Machine].Config
		return config.Persistent != "" && config.Persistent != config.Active && in.Record(a.Machine).StagedDigest != ""
	}
	return a.Kind == ActTry || a.Kind == ActStage
}

// MustKeep reports whether a machine runs a changed config, and has yet to show that a need is still met.
func MustKeep(in *Input, name, path string) bool {
	before := in.Record(name).Paths
	if len(before.Working) == 0 {
		return false
	}
	active := in.Seen[name].Config.Active
	if active == "" || active == before.Config || transition.LostPath.AllowedBy(in.Cluster.Object) {
		return false
	}
	return slices.Contains(before.Working, path)
}

// keptNeeds returns the recorded needs that a changed machine must keep.
func keptNeeds(in *Input, name string) []need {
	if in.outside == nil || len(in.Record(name).Paths.Working) == 0 {
		return nil
	}
	return slices.DeleteFunc(needs(), func(n need) bool { return !MustKeep(in, name, n.name) })
}

// PathsSurvived reports whether every need that a machine must keep is known to be met.
func PathsSurvived(in *Input, name string) bool {
	return !slices.ContainsFunc(keptNeeds(in, name), func(n need) bool { return n.prove(in, name).Works != fact.Yes })
}

// pathProblems returns the needs that a machine has lost.
func pathProblems(in *Input, name string) (problems health.Problems) {
	for _, n := range keptNeeds(in, name) {
		path := n.prove(in, name)
		repeated := slices.ContainsFunc(problems, func(p health.Problem) bool { return p.Message == path.Problem })
		if path.Works == fact.No && !repeated {
			problems = append(problems, health.Problem{Component: pathPrefix + n.name, Message: path.Problem})
		}
	}
	return problems
}

// LocksOut reports whether a changed machine has refused the new connection of a probe.
func LocksOut(in *Input, name string) bool {
	return slices.ContainsFunc(keptNeeds(in, name), func(n need) bool { return n.prove(in, name).LockedOut })
}

// LostCheck describes a need that was met before a try and is not known to be met now, or returns "".
// blame is false if the change need not be the cause.
func LostCheck(in *Input, r *clusterstate.RolloutState) (why string, blame bool) {
	if in.outside == nil {
		return "", false
	}
	// An unknown path delays a try only if it worked with the config that the try replaces, and
	// Kubernetes can be read. Otherwise it would block a repair.
	seen, _ := in.Observed(r.Machine)
	awaitsProof := in.Record(r.Machine).Paths.Config == r.From && NodeUnchecked(seen) == ""
	for _, n := range needs() {
		if !n.appliesTo(in, r) {
			continue
		}
		path := n.prove(in, r.Machine)
		switch {
		case path.Works == fact.No:
			return path.Problem, true
		case path.Works == fact.Yes:
		case path.Problem != "":
			why = path.Problem
		case InDoubt(in, r.Machine, n.name):
			// A probe that fails with the earlier config too would keep every try from being confirmed.
		case awaitsProof && path.Doubt != "":
			why = cmp.Or(why, "the path "+n.title+" cannot be tested ("+path.Doubt+")")
		case awaitsProof:
			why = cmp.Or(why, "the path "+n.title+" has not been checked")
		}
	}
	return why, false
}

func (n need) appliesTo(in *Input, r *clusterstate.RolloutState) bool {
	switch n.baseline {
	case beforeChange:
		return MustKeep(in, r.Machine, n.name)
	case beforeTry:
		return slices.Contains(r.Passed, n.name)
	case byService:
	}
	return true
}
